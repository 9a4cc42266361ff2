import type { Command } from 'commander';
import { incrementRequest } from '../../../client/counters.js';
import { ConflictError, PatchError, withNameOf } from '../../../client/errors.js';
import { JSON_TYPE } from '../../../client/fields.js';
import type { CairnClient, RawEntry, TxnRequest } from '../../../client/index.js';
import { jsonPathTo, parsePath, type PathStep } from '../../../encoding/json/filter/path.js';
import { positionWarning } from '../../../encoding/json/filter/position-warnings.js';
import { findValue } from '../../../encoding/json/find.js';
import { JsonText } from '../../../encoding/json/json-text.js';
import { parsePointer, pointerTo } from '../../../encoding/json/pointer.js';
import { withClient } from '../../connect/connection.js';
import { asUsage, UsageError } from '../../exit-code.js';
import { addPrintedKeyOptions, keyArgument, type PrintedKeyOptions } from '../../input/key-argument.js';
import { positiveSeconds } from '../../input/numbers.js';
import { writeRecord, type Terminal } from '../../terminal/output.js';

type Options = PrintedKeyOptions & { readonly path?: string; readonly ttl?: number };

interface Counter {
  readonly key: Uint8Array;
  readonly steps: readonly PathStep[];
  readonly by: number;
  readonly ttl: number | undefined;
}

const MAX_ATTEMPTS = 20;

export function defineIncrement(incr: Command, terminal: Terminal): void {
  incr
    .option('--path <member>', 'increment this member of the JSON value, such as stats.views or $.scores[0]')
    .option(
      '--ttl <duration>',
      'if the command creates the key, the key expires after this time, such as 90 (seconds) or 10m',
      positiveSeconds,
    )
    .addHelpText(
      'after',
      `
The amount is an integer, and 1 by default. A missing key or member starts at 0. The node computes
the sum, so concurrent increments are never lost. An existing key keeps its expiry.

Examples:
  cairn incr visits                        {"key":"visits","value":1,"revision":96839417856000}
  cairn incr stock:tea -3
  cairn incr page:home --path views
  cairn incr calls:ann --ttl 1m -o raw     counts the calls in one minute`,
    )
    .action(runIncrement.bind(null, terminal));
  addPrintedKeyOptions(incr);
}

async function runIncrement(
  terminal: Terminal,
  text: string,
  amount: string | undefined,
  options: Options,
): Promise<void> {
  const key = keyArgument(text, options);
  const counter = { key, steps: stepsOf(options.path ?? ''), by: amountOf(amount ?? '1'), ttl: options.ttl };
  const result = await withClient(options, (client) => add(client, counter)).catch((error: unknown) => {
    throw withNameOf(error, () => JSON.stringify(text));
  });
  await writeRecord(terminal, options.output, result, key);
}

function amountOf(text: string): number {
  if (/^[+-]?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new UsageError(`expected an integer with a magnitude below 2^53 as the amount, found ${JSON.stringify(text)}`);
}

function stepsOf(text: string): readonly PathStep[] {
  const path = asUsage(() => parsePath(text, '--path'));
  const ambiguity = positionWarning([path]);
  if (ambiguity !== null) throw new UsageError(ambiguity);
  return path.steps;
}

/** Creates missing parents with a compare-and-swap, because nodes of release 0.4.0 create only the last member. */
async function add(client: CairnClient, counter: Counter): Promise<{ value: number; revision: number }> {
  const plain = incrementRequest(counter.key, pointerTo(counter.steps.map(String)), counter.by, counter.ttl);
  const needsValue = counter.steps.length > 1 || counter.steps.some((step) => /^\d+$/.test(String(step)));
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const creation = needsValue ? creationOf(counter, await client.getRaw(counter.key)) : null;
    const { succeeded, results, revision } = await client.txn(creation ?? plain);
    if (creation === null) return { value: results[0]!.value as number, revision };
    if (succeeded) return { value: counter.by, revision };
  }
  throw new ConflictError(
    'precondition_failed',
    `other clients changed the key during each of ${MAX_ATTEMPTS} attempts; try again`,
    'refused',
  );
}

/** Returns the transaction that creates the counter with its parents, or null if there is no object to create. */
function creationOf({ key, steps, by, ttl }: Counter, entry: RawEntry | null): TxnRequest | null {
  if (entry !== null && entry.contentType !== JSON_TYPE) return null;
  const text = entry && new JsonText(entry.bytes);
  const parents = steps.map((_, depth) => pointerTo(steps.slice(0, depth).map(String)));
  const found = parents.map((parent) => text && findValue(text, parsePointer(parent)));
  checkPositions(
    steps,
    found.map((parent) => parent !== null && text!.isArray(parent)),
  );
  const missing = found.indexOf(null);
  if (missing === -1 || typeof steps[missing - 1] === 'number') return null;
  const value = steps.slice(missing).reduceRight<unknown>((inner, name) => ({ [name]: inner }), by);
  const write =
    entry === null
      ? { put: key, value, ...(ttl && { ttlSeconds: ttl }) }
      : { patch: key, changes: [{ op: 'add' as const, path: parents[missing]!, value }] };
  return { compare: [{ key, revision: entry?.revision ?? 0 }], success: [write] };
}

/** The node receives a JSON pointer, in which the position 0 and the name "0" are the same step. */
function checkPositions(steps: readonly PathStep[], isInArray: readonly boolean[]): void {
  const depth = steps.findIndex((step, i) => (typeof step === 'number') !== isInArray[i]);
  if (depth === -1) return;
  const parent = jsonPathTo(steps.slice(0, depth));
  const problem = isInArray[depth] ? `an object at ${parent}, found an array` : `an array at ${parent}, found none`;
  throw new PatchError('patch_failed', `expected ${problem}`, 'refused');
}
