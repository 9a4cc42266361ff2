import { Readable } from 'node:stream';
import type { Command } from 'commander';
import { groupOf } from '../../../base/key-groups.ts';
import { immediateSuccessor, successorOfPrefix } from '../../../base/key-ranges.ts';
import { rawRangePage } from '../../../client/bulk.ts';
import { CALL_OPTIONS, checkMembers } from '../../../client/check-options.ts';
import { JSON_TYPE } from '../../../client/fields.ts';
import type { CairnClient, CountOptions, ListEntry, Page, RangeOptions, RawRangeItem } from '../../../client/index.ts';
import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeItemOnOneLine } from '../../../encoding/codec/items/item-line.ts';
import { withClient } from '../../connect/connection.ts';
import {
  addConnectionOptions,
  addOutputOption,
  type ConnectionOptions,
  type OutputOptions,
} from '../../connect/connection-options.ts';
import { UsageError } from '../../exit-code.ts';
import { addConsistencyOptions } from '../../input/consistency-options.ts';
import { fieldsOption } from '../../input/fields-option.ts';
import { momentOption, resolveMoment, type Moment } from '../../input/moment-option.ts';
import { repeated } from '../../input/repeated-flags.ts';
import { wholeNumber } from '../../input/numbers.ts';
import {
  entryMembers,
  jsonObject,
  keyCell,
  keyMembers,
  say,
  textOf,
  warn,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.ts';
import { printLines, printTable } from '../../terminal/streamed-output.ts';
import { rawKey, rawValue } from '../../terminal/raw-lines.ts';
import { printValueTable } from './value-table.ts';

/** Selects the keys and the read timestamp. */
export type KeysOptions = ConnectionOptions & {
  readonly startKey?: string;
  readonly endKey?: string;
  readonly at?: Moment;
};

type Options = KeysOptions &
  OutputOptions & {
    readonly limit?: number;
    readonly after?: string;
    readonly reverse?: true;
    readonly fields?: readonly string[];
    readonly keysOnly?: true;
  };

type ListCommandOptions = Pick<Options, 'endpoints' | 'token' | 'timeoutMs' | 'output' | 'at' | 'limit' | 'reverse'> & {
  readonly delimiter: string;
  readonly also?: readonly string[];
};

/** The number of keys that one request reads. The rest of a larger group is not read. */
const PAGE_KEYS = 256;
/** Most lines have at most this many bytes besides their key and value. */
const MEMBERS_BYTES = 128;

export const AFTER_HELP =
  "print one page (100 items, or --limit) after this cursor, or the first page for ''; the next cursor goes to standard error";

export function defineRange(range: Command, terminal: Terminal): void {
  addKeysOptions(range)
    .option('--limit <count>', 'print at most this many items', wholeNumber(1))
    .option('--after <cursor>', AFTER_HELP)
    .option('--reverse', 'print the keys in descending order')
    .addOption(fieldsOption('keysOnly'))
    .option('--keys-only', 'print only the keys, without their values')
    .addHelpText(
      'after',
      `
Each line is one JSON object. With -o raw each line is a value, or with --keys-only a key.
-o table has a column for each member of the values.

Examples:
  cairn range user:                              every key that begins with user:
  cairn range --start-key user:1 --end-key user:100
  cairn range user: --keys-only -o raw           only the keys
  cairn range log: --reverse --limit 10 -o table`,
    )
    .action(runRange.bind(null, terminal));
  addOutputOption(addConnectionOptions(range));
}

export function defineList(ls: Command, terminal: Terminal): void {
  addConsistencyOptions(ls)
    .option('-d, --delimiter <text>', 'group keys up to this delimiter, like folders', '/')
    .option(
      '--also <text>',
      'an additional delimiter at which to group keys, besides --delimiter; may be repeated',
      repeated(String),
    )
    .option('--limit <count>', 'print at most this many lines', wholeNumber(1))
    .option('--reverse', 'list the keys in descending order')
    .addOption(momentOption('--at', 'list the keys that existed at an earlier time'))
    .addHelpText(
      'after',
      `
Keys that are the same up to the first / after the prefix are one line, as a folder is among files.

Examples:
  cairn ls                           photos/
                                     readme
  cairn ls photos/                   photos/2025/
                                     photos/2026/
  cairn ls user: --delimiter :       for keys such as user:123:name
  cairn ls --also :                  photos/
                                     user:`,
    )
    .action(runList.bind(null, terminal));
  addOutputOption(addConnectionOptions(ls), 'raw');
}

async function runList(terminal: Terminal, prefix: string | undefined, options: ListCommandOptions): Promise<void> {
  const { delimiter, also = [], limit, reverse, output } = options;
  const delimiters = [delimiter, ...also];
  if (delimiters.includes('')) throw new UsageError('the delimiter must not be empty; pass a character such as /');
  const request = {
    delimiter,
    ...(limit === undefined ? {} : { limit }),
    reverse: reverse ?? false,
  };
  await withClient(options, async (client) => {
    const keys = await selectKeys(terminal, client, prefix, options);
    const entries =
      also.length === 0
        ? client.list({ ...keys, ...request })
        : listGroups(client, { limit: Infinity, ...request, prefix: prefix ?? '', delimiters, at: keys.at });
    if (output === 'table') {
      await printTable(terminal, ['KEY', 'REVISION'], entries, (entry) => [
        keyCell(entry.keyBytes),
        String(entry.revision ?? ''),
      ]);
    } else
      await printLines(terminal, entries, (entry) =>
        output === 'raw' ? rawKey(terminal, entry.keyBytes) : listLine(entry),
      );
  });
}

/** Formats an entry as the HTTP API does in a stream. */
function listLine({ keyBytes, isGroup, revision }: ListEntry): Uint8Array {
  const { key, keyBase64 } = keyMembers(keyBytes);
  return Buffer.from(
    jsonObject(isGroup ? { prefix: key, prefixBase64: keyBase64 } : { key, keyBase64, revision: String(revision) }),
  );
}

export function addKeysOptions(command: Command): Command {
  return addConsistencyOptions(command)
    .option('--start-key <key>', 'first key of the range')
    .option('--end-key <key>', 'end of the range; this key is not part of it')
    .addOption(momentOption('--at', 'read the range as it was at an earlier time'));
}

export async function selectKeys(
  terminal: Terminal,
  client: CairnClient,
  prefix: string | undefined,
  { startKey, endKey, at: moment }: KeysOptions,
): Promise<CountOptions> {
  const keys = {
    ...(prefix === undefined ? {} : { prefix }),
    ...(startKey === undefined ? {} : { startKey }),
    ...(endKey === undefined ? {} : { endKey }),
  };
  // An export reads its pages without the client's checks, and must fail before it creates its file.
  checkMembers(keys, CALL_OPTIONS.count, '--end-key');
  const probe = async (at: number): Promise<void> => {
    for await (const _ of client.rangeKeys({ ...keys, at, limit: 1 })) return;
  };
  const selected = { ...keys, ...(await resolveMoment(terminal, moment, probe)) };
  if (prefix?.includes('*') === true) await warnOfWildcard(terminal, client, prefix, selected);
  return selected;
}

/** Users of Redis type `user:*`. Keys may contain a star, so the warning appears only if no key has the prefix. */
async function warnOfWildcard(
  terminal: Terminal,
  client: CairnClient,
  prefix: string,
  keys: CountOptions,
): Promise<void> {
  for await (const _ of client.rangeKeys({ ...keys, limit: 1 })) return;
  const meant = JSON.stringify(prefix.slice(0, prefix.indexOf('*')));
  warn(terminal, `found no key that begins with ${JSON.stringify(prefix)}. A prefix has no wildcards: try ${meant}`);
}

async function runRange(terminal: Terminal, prefix: string | undefined, options: Options): Promise<void> {
  const { limit, after, reverse, fields, keysOnly = false, output } = options;
  await withClient(options, async (client) => {
    const range: RangeOptions = {
      ...(await selectKeys(terminal, client, prefix, options)),
      ...(limit === undefined ? {} : { limit }),
      ...(fields && { fields }),
      reverse: reverse ?? false,
    };
    if (after !== undefined) {
      return printPage(terminal, await rawRangePage(client, { ...range, after }, keysOnly), output, keysOnly);
    }
    const items = keysOnly ? withoutValues(client.rangeKeys(range)) : client.rangeRaw(range);
    await printItems(terminal, items, output, keysOnly);
  });
}

async function* withoutValues(
  keys: AsyncIterable<{ readonly keyBytes: Uint8Array; readonly revision: number }>,
): AsyncGenerator<RawRangeItem> {
  for await (const key of keys) yield { ...key, bytes: new Uint8Array(0), contentType: '' };
}

function line(terminal: Terminal, item: RawRangeItem, output: 'json' | 'raw', keysOnly: boolean): Uint8Array {
  if (output === 'raw') return keysOnly ? rawKey(terminal, item.keyBytes) : rawValue(terminal, item);
  // On a terminal, spaces are easier to read than the escapes of line breaks.
  if (!keysOnly && terminal.stdout.isTTY !== true) return itemLine(item);
  const members = keysOnly ? { revision: String(item.revision) } : entryMembers(item);
  return Buffer.from(jsonObject({ ...keyMembers(item.keyBytes), ...members }));
}

/** Formats an item as a line that `cairn batch` and `cairn import` take. */
export function itemLine({ keyBytes: key, bytes, contentType, revision, expiresAt }: RawRangeItem): Uint8Array {
  const writer = new ByteWriter(key.length + bytes.length + MEMBERS_BYTES);
  const item = {
    key,
    keyStart: 0,
    keyLength: key.length,
    bytes,
    start: 0,
    length: bytes.length,
    revision,
    expiresAtMs: expiresAt?.getTime() ?? 0,
    contentType: contentType === JSON_TYPE ? '' : contentType,
  };
  writeItemOnOneLine(writer, item, false);
  return writer.view();
}

export function printItems(
  terminal: Terminal,
  items: AsyncIterable<RawRangeItem>,
  output: OutputFormat,
  keysOnly: boolean,
): Promise<void> {
  if (output !== 'table') return printLines(terminal, items, (item) => line(terminal, item, output, keysOnly));
  if (!keysOnly) return printValueTable(terminal, items);
  return printTable(terminal, ['KEY', 'REVISION'], items, (item) => [keyCell(item.keyBytes), String(item.revision)]);
}

export async function printPage(
  terminal: Terminal,
  { items, cursor }: Page<RawRangeItem>,
  output: OutputFormat,
  keysOnly: boolean,
): Promise<void> {
  await printItems(terminal, Readable.from(items), output, keysOnly);
  if (cursor !== null) say(terminal, `next page: --after ${cursor}`);
}

interface ListOptions {
  readonly prefix: string;
  /** The name of a key's group ends with the delimiter that ends first in the key. */
  readonly delimiters: readonly string[];
  readonly reverse: boolean;
  readonly limit: number;
  readonly at: number | undefined;
}

/**
 * Does what `CairnClient.list` does, with several delimiters. All requests have one read timestamp.
 */
async function* listGroups(client: CairnClient, request: ListOptions): AsyncGenerator<ListEntry> {
  const { reverse } = request;
  const prefix = Buffer.from(request.prefix);
  const delimiters = request.delimiters.map((delimiter) => Buffer.from(delimiter));
  let startKey: Uint8Array | null = prefix;
  let endKey = successorOfPrefix(prefix);
  const bounds = (start: Uint8Array, end: Uint8Array | null): CountOptions => ({
    ...(start.length > 0 && { startKey: start }),
    ...(end !== null && { endKey: end }),
  });
  const at = request.at ?? (await client.count(bounds(prefix, immediateSuccessor(prefix)))).revision;
  let left = request.limit;
  let last: ListEntry | null = null;
  while (startKey !== null && (endKey === null || Buffer.compare(startKey, endKey) < 0)) {
    let keys = 0;
    const page: RangeOptions = { ...bounds(startKey, endKey), at, reverse, limit: PAGE_KEYS };
    for await (const item of client.rangeKeys(page)) {
      keys++;
      const [group] = delimiters
        .flatMap((delimiter) => groupOf(item.keyBytes, { from: prefix.length, delimiter }) ?? [])
        .sort((a, b) => a.length - b.length);
      if (group !== undefined && last !== null && Buffer.compare(group, last.keyBytes) === 0) continue;
      const entry = group === undefined ? { ...item, isGroup: false } : { keyBytes: group, isGroup: true };
      last = { ...entry, key: textOf(entry.keyBytes) };
      yield last;
      if (--left === 0) return;
    }
    if (keys < PAGE_KEYS || last === null) return;
    if (reverse) endKey = last.keyBytes;
    else startKey = last.isGroup ? successorOfPrefix(last.keyBytes) : immediateSuccessor(last.keyBytes);
  }
}
