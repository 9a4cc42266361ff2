import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import type { Command } from 'commander';
import type { NodeAnswers } from '../../../base/cluster-json.ts';
import {
  MAX_LARGEST_VALUES,
  MAX_SIZE_GROUPS,
  type DiskUsageJson,
  type SizesJson,
  type SizesLine,
} from '../../../base/diagnosis-json.ts';
import { errorMessage } from '../../../base/error-message.ts';
import { sizeText } from '../../../client/management/size-text.ts';
import { getDiskUsage, getSizes, type Call } from '../../../client/management/calls.ts';
import { DISK_PARTS, DISK_TITLES, nameText, sizeRows } from '../../../client/management/diagnosis-text.ts';
import { callHttp, errorOfProblem } from '../../connect/call-http.ts';
import {
  addManagementOptions,
  callManagement,
  isForbidden,
  managementPort,
  type ManagementOptions,
} from '../../connect/call-management.ts';
import { NotServingError, UsageError } from '../../exit-code.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { repeated } from '../../input/repeated-flags.ts';
import { printable, rawRows, say, table, warn, write, type Terminal } from '../../terminal/output.ts';
import { startProgress, type Progress } from '../../terminal/progress.ts';
import { warnOfUnreachable } from './node-answers.ts';

type Options = ManagementOptions & {
  readonly delimiter: string;
  readonly also?: readonly string[];
  readonly limit: number;
  readonly largest?: number;
};
type Disks = NodeAnswers<DiskUsageJson>;

/** As long as a node lets the scan run. */
const TIMEOUT_MS = 24 * 3_600_000;

export function defineDu(du: Command, terminal: Terminal): void {
  du.option('-d, --delimiter <text>', 'group keys up to this delimiter, as `cairn ls` does', '/')
    .option('--also <text>', 'an additional delimiter at which to group keys; may be repeated', repeated(String))
    .option('--limit <count>', 'print this many of the largest prefixes', wholeNumber(1, MAX_SIZE_GROUPS), 50)
    .option('--largest <count>', 'also print this many of the largest values', wholeNumber(1, MAX_LARGEST_VALUES))
    .addHelpText(
      'after',
      `
Sums the keys and their values by prefix, uncompressed and for one replica. The nodes read all keys
of the prefix, as for \`cairn count\`, so you need the right to read the prefix.

Without a prefix, the command first estimates what the disk of each node holds: live data, history,
indexes, remembered responses, the log and the ballast. This part needs the right "metrics".

Examples:
  cairn du --also :                              keys such as photos/1 and user:1
  cairn du user: -d : --largest 10`,
    )
    .action(runDu.bind(null, terminal));
  addManagementOptions(du, { timeoutMs: TIMEOUT_MS });
}

async function runDu(terminal: Terminal, prefix: string | undefined, options: Options): Promise<void> {
  const { delimiter, also = [], limit, largest = 0, output } = options;
  const delimiters = [delimiter, ...also];
  if (delimiters.includes('')) throw new UsageError('the delimiter must not be empty; pass a character such as /');
  const disks = prefix || output === 'raw' ? null : await fetchDisks(terminal, options);
  if (disks !== null && output === 'table') await write(terminal, `${disksTable(disks)}\n`);
  const reading = readSizes(terminal, options, getSizes(prefix ?? '', { delimiters, limit, largest }));
  // The right `metrics` alone shows the disks.
  const sizes = await (disks === null
    ? reading
    : reading.catch((error: unknown) => skipped(terminal, 'prefixes', error)));
  if (output === 'json') return write(terminal, `${JSON.stringify({ ...sizes, ...(disks && { disks }) })}\n`);
  if (sizes === null) return;
  await write(terminal, output === 'raw' ? rawSizes(sizes) : sizesTables(sizes));
  if (!sizes.isExact) warn(terminal, `there are over ${MAX_SIZE_GROUPS} prefixes, so their sizes are lower bounds`);
  if (output === 'table' && 2 * sizes.ungrouped.bytes > sizes.total.bytes && largest === 0) {
    const grouping = delimiters.includes(':') ? '' : '--also : groups keys such as user:1, and ';
    say(terminal, `Most bytes are in keys without a delimiter. ${grouping}--largest 10 lists the largest values.`);
  }
}

async function fetchDisks(terminal: Terminal, options: Options): Promise<Disks | null> {
  const response = callManagement(options, getDiskUsage);
  const disks = await response.catch((error: unknown) => skipped(terminal, 'disks', error));
  if (disks !== null) warnOfUnreachable(terminal, disks);
  return disks;
}

function skipped(terminal: Terminal, part: string, error: unknown): null {
  if (!isForbidden(error)) throw error;
  warn(terminal, printable(`the ${part} are not shown: ${errorMessage(error)}`));
  return null;
}

async function readSizes(terminal: Terminal, options: Options, call: Call<SizesJson>): Promise<SizesJson> {
  const headers = { Accept: 'application/x-ndjson' };
  const { body } = await callHttp(managementPort(options), call, { headers });
  let progress: Progress | undefined;
  let last: SizesLine | undefined;
  try {
    for await (const text of createInterface({ input: Readable.from(body) })) {
      last = JSON.parse(text) as SizesLine;
      if (last.done !== undefined) break;
      progress ??= startProgress(terminal, 'keys', last.estimatedKeys);
      progress.update(Math.min(last.examined, last.estimatedKeys || Infinity));
    }
  } catch (error) {
    throw new NotServingError(`${options.management}: the response ended early: ${errorMessage(error)}`);
  } finally {
    progress?.stop();
  }
  if (last?.done === undefined) throw new NotServingError(`${options.management}: the response ended early`);
  if (!last.done) throw errorOfProblem(last.error.status, last.error);
  const { done: _, ...sizes } = last;
  return sizes;
}

function disksTable({ items }: Disks): string {
  const header = ['NODE', ...Object.values(DISK_TITLES).map((title) => title.toUpperCase()), 'FREE'];
  const rows = items
    .toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : 1))
    .map((disk) => [
      disk.nodeId,
      ...DISK_PARTS.map((part) => sizeText(disk[part])),
      disk.freeBytes === null ? '-' : sizeText(disk.freeBytes),
    ]);
  return table(header, rows);
}

function sizesTables(sizes: SizesJson): string {
  const groups = table(
    ['SIZE', 'KEYS', 'PREFIX'],
    sizeRows(sizes).map(({ name, keys, bytes }) => [sizeText(bytes), String(keys), name]),
  );
  const values = sizes.largest.map(({ key, keyBase64, bytes }) => [sizeText(bytes), nameText(key, keyBase64)!]);
  return values.length === 0 ? groups : `${groups}\n${table(['SIZE', 'LARGEST VALUES'], values)}`;
}

/** Each line has bytes, keys and a name. */
function rawSizes(sizes: SizesJson): string {
  const values = sizes.largest.map(({ key, keyBase64, bytes }) => ({
    name: nameText(key, keyBase64)!,
    keys: 1,
    bytes,
  }));
  return rawRows([...sizeRows(sizes), ...values].map(({ name, keys, bytes }) => [String(bytes), String(keys), name]));
}
