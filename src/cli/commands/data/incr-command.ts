import type { Command } from 'commander';
import { incrementRequest } from '../../../client/counters.ts';
import { PatchError, withNameOf } from '../../../client/errors.ts';
import { JSON_TYPE } from '../../../client/fields.ts';
import type { CairnClient, RawEntry } from '../../../client/index.ts';
import { jsonPathTo, parsePath, type PathStep } from '../../../encoding/json/filter/path.ts';
import { findValue } from '../../../encoding/json/find.ts';
import { JsonText } from '../../../encoding/json/json-text.ts';
import { parsePointer, pointerTo } from '../../../encoding/json/pointer.ts';
import { withClient } from '../../connect/connection.ts';
import { asUsage, UsageError } from '../../exit-code.ts';
import { addPrintedKeyOptions, keyArgument, type PrintedKeyOptions } from '../../input/key-argument.ts';
import { positiveSeconds } from '../../input/numbers.ts';
import { writeRecord, type Terminal } from '../../terminal/output.ts';

type Options = PrintedKeyOptions & { readonly path?: string; readonly ttl?: number };

interface Counter {
  readonly key: Uint8Array;
  readonly steps: readonly PathStep[];
  readonly by: number;
  readonly ttl: number | undefined;
}

export function defineIncrement(incr: Command, terminal: Terminal): void {
  incr
    .option('--path <member>', 'increment this member of the JSON value, such as stats.views or scores.0')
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
  const { steps } = asUsage(() => parsePath(options.path ?? '', '--path'));
  const counter = { key, steps, by: amountOf(amount ?? '1'), ttl: options.ttl };
  const result = await withClient(options, (client) => add(client, counter)).catch((error: unknown) => {
    throw withNameOf(error, () => JSON.stringify(text));
  });
  await writeRecord(terminal, options.output, result, key);
}

function amountOf(text: string): number {
  if (/^[+-]?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new UsageError(`expected an integer with a magnitude below 2^53 as the amount, found ${JSON.stringify(text)}`);
}

async function add(
  client: CairnClient,
  { key, steps, by, ttl }: Counter,
): Promise<{ value: number; revision: number }> {
  if (steps.some((step) => typeof step === 'number')) checkPositions(steps, await client.getRaw(key));
  const { results, revision } = await client.txn(incrementRequest(key, pointerTo(steps.map(String)), by, ttl));
  return { value: results[0]!.value as number, revision };
}

/** The node receives a JSON pointer, in which the position `[0]` would also select a member named "0". */
function checkPositions(steps: readonly PathStep[], entry: RawEntry | null): void {
  if (entry !== null && entry.contentType !== JSON_TYPE) return;
  const text = entry && new JsonText(entry.bytes);
  for (const [depth, step] of steps.entries()) {
    if (typeof step !== 'number') continue;
    const parents = steps.slice(0, depth);
    const parent = text && findValue(text, parsePointer(pointerTo(parents.map(String))));
    if (parent === null || !text!.isArray(parent))
      throw new PatchError('patch_failed', `expected an array at ${jsonPathTo(parents)}, found none`, 'refused');
  }
}
