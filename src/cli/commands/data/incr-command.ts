import type { Command } from 'commander';
import { withNameOf } from '../../../client/errors.js';
import type { TxnRequest } from '../../../client/index.js';
import { parsePath } from '../../../encoding/json/filter/path.js';
import { pointerTo } from '../../../encoding/json/pointer.js';
import { withClient } from '../../connect/connection.js';
import { asUsage, UsageError } from '../../exit-code.js';
import { addPrintedKeyOptions, keyOf, type PrintedKeyOptions } from '../../input/key-argument.js';
import { positiveSeconds } from '../../input/numbers.js';
import { writeRecord, type Terminal } from '../../terminal/output.js';

type Options = PrintedKeyOptions & { readonly path?: string; readonly ttl?: number };

export function defineIncrement(incr: Command, terminal: Terminal): void {
  incr
    .option('--path <member>', 'add to this member of the value, such as stats.views or /stats/views')
    .option('--ttl <duration>', 'if the key is new, it expires after this time: 90 (seconds), 10m', positiveSeconds)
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
  const key = keyOf(text, options);
  const request = requestOf(key, amountOf(amount ?? '1'), options);
  const { results, revision } = await withClient(options, (client) => client.txn(request)).catch((error: unknown) => {
    throw withNameOf(error, () => JSON.stringify(text));
  });
  await writeRecord(terminal, options.output, { value: results[0]!.value as number, revision }, key);
}

function amountOf(text: string): number {
  if (/^[+-]?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new UsageError(`expected an integer with a magnitude below 2^53 as the amount, found ${JSON.stringify(text)}`);
}

function requestOf(key: Uint8Array, by: number, { path = '', ttl }: Options): TxnRequest {
  const { steps } = asUsage(() => parsePath(path, '--path'));
  const increment = { increment: key, path: pointerTo(steps.map(String)), by };
  if (ttl === undefined) return { success: [increment] };
  const setExpiry = { patch: key, changes: [], ttlSeconds: ttl };
  return { compare: [{ key, exists: true }], success: [increment], failure: [increment, setExpiry] };
}
