import { isUtf8 } from 'node:buffer';
import { Option, type Command } from 'commander';
import { encodingOf } from '../../../encoding/import/text-decoder.ts';
import { isJsonType } from '../../../base/media-type.ts';
import { JSON_TYPE } from '../../../client/fields.ts';
import { jsonProblem } from '../../../encoding/codec/json-scan.ts';
import type { PatchOptions, RawEntry } from '../../../client/index.ts';
import { NotTextError, utf8Bytes } from '../../../platform/disk/user-text.ts';
import { withClient } from '../../connect/connection.ts';
import { NotFoundError, UsageError } from '../../exit-code.ts';
import { addConsistencyOptions } from '../../input/consistency-options.ts';
import { fieldsOption } from '../../input/fields-option.ts';
import { QUOTING_HINT, readAll, sourceName } from '../../input/input.ts';
import { momentOption, resolveMoment } from '../../input/moment-option.ts';
import { addPrintedKeyOptions, keyArgument, ttlOption, type PrintedKeyOptions } from '../../input/key-argument.ts';
import { positiveSeconds, wholeNumber } from '../../input/numbers.ts';
import { repeated } from '../../input/repeated-flags.ts';
import {
  entryLine,
  jsonObject,
  keyCell,
  keyMembers,
  table,
  warn,
  write,
  writeRecord,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.ts';
import type { FilterFlags } from './filtered-write.ts';
import type { GetOptions } from './get-many.ts';

type ConditionOptions = PrintedKeyOptions & {
  readonly ifRevision?: number;
  readonly ifExists?: true;
  readonly ifAbsent?: true;
};
type ManyKeysOptions = ConditionOptions & FilterFlags & { readonly prefix?: string; readonly all?: true };
export type ValueOptions = {
  readonly string?: true;
  readonly file?: string;
  readonly contentType?: string;
  readonly ttl?: number;
};

type PutOptions = ConditionOptions & ValueOptions;
type TouchOptions = ConditionOptions & { readonly ttl: number };
type ChangeKind = 'patch' | 'update';
type ChangeOptions = ManyKeysOptions & Pick<PutOptions, 'file' | 'ttl'> & { readonly upsert?: true };

const RAW_REMEDY = '--content-type application/octet-stream for other bytes';
const FILTER_HELP = `With --filter, each key changes atomically and only if it still matches. The whole run is not a
transaction. Exit code 1 when some keys were rejected, for example by a schema.`;

export function defineGet(get: Command, terminal: Terminal): void {
  get
    .addOption(momentOption('--at', 'read the value as it was at an earlier time'))
    .addOption(fieldsOption('ttl'))
    .addOption(
      new Option(
        '--ttl',
        'instead of the value, print the seconds until the key expires (0 if it never expires)',
      ).conflicts('at'),
    )
    .addHelpText(
      'after',
      `
Several keys are read from one snapshot. If some are missing, the others are printed, and the exit code is 3.

Examples:
  cairn get user:123                 {"key":"user:123","value":{"name":"John"},"revision":96839417856000}
  cairn get user:123 -o raw          {"name":"John"}
  cairn get user:1 user:2 -o table   a row for each key, a column for each member
  cairn get user:123 --fields name,address.city   only these members
  cairn get user:123 --at 5m         as it was 5 minutes ago
  cairn get session:9 --ttl -o raw   3541
  cairn get flags --consistency stale   at a mirror, also while it is offline
  cairn get logo.png -o raw > logo.png`,
    )
    .action(async (key: string, more: string[], options: GetOptions) => {
      if (more.length === 0) return runGet(terminal, key, options);
      const { runGetMany } = await import('./get-many.ts');
      return runGetMany(terminal, [key, ...more], options);
    });
  addPrintedKeyOptions(addConsistencyOptions(get));
}

export function addValueOptions(command: Command): Command {
  return command
    .option('--string', 'store the value as a JSON string')
    .option('--file <path>', 'read the value from a file; - is standard input')
    .option('--content-type <type>', 'store raw bytes with this media type, such as image/png, instead of JSON')
    .option('--ttl <duration>', 'the key expires after this time: 90 (seconds), 10m, 30d', positiveSeconds);
}

export function definePut(put: Command, terminal: Terminal): void {
  addConditions(addValueOptions(put))
    .addHelpText(
      'after',
      `
Examples:
  cairn put user:123 '{"name":"John","age":30}'
  cairn put greeting --string 'Hello, world'
  cairn put logo.png --file logo.png --content-type image/png
  cairn put session:9 '{}' --ttl 3600
  cairn put user:123 '{"name":"Jo"}' --if-revision 96839417856000    exit code 4 when it has changed`,
    )
    .action(runPut.bind(null, terminal));
  addPrintedKeyOptions(put);
}

export function definePatch(patch: Command, terminal: Terminal): void {
  patch.addOption(new Option('--upsert').hideHelp()).on('option:upsert', () => {
    throw new UsageError('only an update takes --upsert, so use `cairn update`');
  });
  defineChange(patch, 'patch', terminal).addHelpText(
    'after',
    `
An object is a merge patch (RFC 7396): its members replace those of the value, null removes one.
An array is a JSON patch (RFC 6902): a list of operations that are done in order, all or none.
For operators such as $set, use \`cairn update\`.
The rest of the value keeps its text, and the key keeps its expiry.
Exit code 3 when there is no value to patch.

Examples:
  cairn patch user:123 '{"age":31,"nickname":null}'
  cairn patch user:123 '[{"op":"test","path":"/age","value":30},{"op":"replace","path":"/age","value":31}]'
  cairn patch --prefix order: --filter '{"status":"open"}' '{"status":"late"}' --dry-run

${FILTER_HELP}`,
  );
}

export function defineUpdate(update: Command, terminal: Terminal): void {
  update.addOption(new Option('--upsert', 'create the key if it does not exist').conflicts(['prefix', 'all']));
  const one = new Option('--one', 'with --filter: update only the first match without asking, and print it');
  update
    .addOption(one.conflicts(['dryRun', 'ifUnchangedSince', 'runId', 'timeout']))
    .option(
      '--sort <path>',
      'with --one: the order of the matches; --sort=-path is descending; may be repeated',
      repeated(String),
    );
  defineChange(update, 'update', terminal).addHelpText(
    'after',
    `
An update is an object with MongoDB's operators: $set, $unset, $inc, $min, $max, $push, $addToSet,
$pull and $setOnInsert. Put it in single quotes, because the shell replaces $set.
The rest of the value keeps its text, and the key keeps its expiry.
Exit code 3 when there is no value to update.

Examples:
  cairn update user:123 '{"$set":{"address.city":"Bern"},"$unset":{"nickname":""}}'
  cairn update room:7 '{"$addToSet":{"members":"ann"},"$inc":{"stats.joins":1}}' --upsert
  cairn update cart:7 '{"$inc":{"items.$[line].count":1},"$arrayFilters":[{"line.sku":"tea"}]}'
  cairn update --prefix order: --filter '{"status":"open"}' '{"$inc":{"reminders":1}}' --dry-run
  cairn update --one --prefix job: --filter '{"state":"ready"}' --sort due '{"$set":{"state":"running"}}'

${FILTER_HELP}`,
  );
}

function defineChange(command: Command, kind: ChangeKind, terminal: Terminal): Command {
  const repeatable = kind === 'patch' ? 'JSON patch' : kind;
  command
    .option('--file <path>', `read the ${kind} from a file; - is standard input`)
    .addOption(ttlOption())
    .option('--prefix <prefix>', `${kind} the keys with this prefix that match --filter; asks for confirmation`)
    .option('--all', `${kind} all keys that match --filter; asks for confirmation`)
    .option('--run-id <id>', `with --filter: continue the interrupted ${repeatable} that has printed this id`);
  addPrintedKeyOptions(addConditions(addFilterOptions(command)));
  return command.action(async (first: string | undefined, second: string | undefined, options: ChangeOptions) => {
    const hasKey = (options.prefix ?? options.all) === undefined || second !== undefined;
    checkSelection(kind, hasKey ? first : undefined, options);
    if (options.sort && !options.one) throw new UsageError('--sort requires --one');
    if (options.one && hasKey) throw new UsageError('--one requires --prefix or --all instead of a key');
    if (hasKey) return runChange(terminal, kind, first!, second, options);
    if (options.filter === undefined)
      throw new UsageError(`--filter is required; pass --filter '{}' to ${kind} all JSON values`);
    const bytes = await changeBytes(terminal, kind, first, options);
    const { runFilteredWrite, runUpdateOne } = await import('./filtered-write.ts');
    const { changeArgument } = await import('../../input/filter-argument.ts');
    // The change stands beside a filter, so it has the same relaxed syntax.
    const json = changeArgument(bytes.toString(), kind);
    if (options.one) return runUpdateOne(terminal, options.prefix ?? '', json, options);
    return runFilteredWrite(terminal, options.prefix ?? '', { kind, json }, options);
  });
}

export function defineTouch(touch: Command, terminal: Terminal): void {
  touch.addOption(ttlOption().makeOptionMandatory());
  addConditions(touch)
    .addHelpText(
      'after',
      `
The value stays as it is. Exit code 3 when there is no such key.

Examples:
  cairn touch session:9 --ttl 3600     one more hour from now on
  cairn touch session:9 --ttl 0        it never expires
  cairn get session:9 --ttl            how long it still lives`,
    )
    .action(runTouch.bind(null, terminal));
  addPrintedKeyOptions(touch);
}

async function runTouch(terminal: Terminal, text: string, options: TouchOptions): Promise<void> {
  const key = keyArgument(text, options);
  const { revision } = await withClient(options, (client) =>
    client.touch(key, { ...writeOptions(options), ttlSeconds: options.ttl }),
  );
  await writeRecord(terminal, options.output, { revision }, key);
}

export function defineDelete(del: Command, terminal: Terminal): void {
  del
    .option('--prefix <prefix>', 'delete all keys with this prefix; asks for confirmation')
    .option('--all', 'delete all keys of the store; asks for confirmation');
  addConditions(addFilterOptions(del))
    .addHelpText(
      'after',
      `
Examples:
  cairn del user:123                 {"key":"user:123","deleted":true,"revision":96839417856064}
  cairn del user:123 --if-exists     exit code 4 when there is none
  cairn count tmp:                   how many keys the next command deletes
  cairn del --prefix tmp: --yes      {"deleted":1204,"revision":96839417856128}
  cairn del --prefix order: --filter '{"status":"cancelled"}' --dry-run

--prefix deletes what is there when the command begins. Keys that are written meanwhile stay.
With --filter, a key is deleted if it matches when its turn comes. Neither is a transaction.
After an error, run the command again: it continues with the rest.
To undo it, give the revision that it printed to \`cairn restore --prefix tmp: --at REVISION\`.
Nodes keep old versions for 10 minutes, or as long as their --history-window says.`,
    )
    .action(async (key: string | undefined, options: ManyKeysOptions) => {
      checkSelection('del', key, options);
      if (key !== undefined) return runDelete(terminal, key, options);
      if (options.filter !== undefined) {
        const { runFilteredWrite } = await import('./filtered-write.ts');
        return runFilteredWrite(terminal, options.prefix ?? '', { kind: 'delete' }, options);
      }
      const given = options.prefix === undefined ? new Uint8Array(0) : keyArgument(options.prefix, options);
      // Loads a library for the progress that other commands have no use for.
      const { runDeleteRange } = await import('./delete-range.ts');
      return runDeleteRange(terminal, given, options);
    });
  addPrintedKeyOptions(del);
}

function addFilterOptions(command: Command): Command {
  return command
    .option(
      '--filter <filter>',
      'with --prefix or --all: change only the keys whose values match this JSON filter (see `cairn query`)',
      onlyFilter,
    )
    .option('--dry-run', 'with --prefix or --all: count the keys, and change nothing')
    .option('--if-unchanged-since <revision>', 'with --filter: skip keys written after this revision', wholeNumber(1))
    .option(
      '--timeout <duration>',
      'with --filter: time limit for finding each batch of matching keys, not for the whole command; 10s by default',
      positiveSeconds,
    )
    .option('-y, --yes', 'do not ask for confirmation');
}

/** Dropping the first of two filters would select more keys than the user meant. */
function onlyFilter(text: string, earlier: string | undefined): string {
  if (earlier !== undefined) throw new UsageError('--filter is given twice; put all conditions into one filter');
  return text;
}

function addConditions(command: Command): Command {
  return command
    .option(
      '--if-revision <revision>',
      "write only if the key's current revision is this one; otherwise fail",
      wholeNumber(1),
    )
    .option('--if-exists', 'fail unless the key exists')
    .addOption(new Option('--if-absent', 'fail if the key exists').conflicts(['ifExists', 'ifRevision']));
}

function writeOptions(options: ConditionOptions & { readonly ttl?: number }): PatchOptions {
  return {
    ...(options.ttl === undefined ? {} : { ttlSeconds: options.ttl }),
    ...(options.ifRevision === undefined ? {} : { ifRevision: options.ifRevision }),
    ...(options.ifExists ? { ifExists: true } : {}),
    ...(options.ifAbsent ? { ifAbsent: true } : {}),
  };
}

async function runGet(terminal: Terminal, text: string, options: GetOptions): Promise<void> {
  const key = keyArgument(text, options);
  const projection = options.fields && { fields: options.fields };
  const entry = await withClient(options, async (client) => {
    const moment = await resolveMoment(terminal, options.at, (at) => client.getRaw(key, { at, ...projection }));
    return client.getRaw(key, { ...moment, ...projection });
  });
  if (entry === null) throw new NotFoundError(`key_not_found: there is nothing under ${JSON.stringify(text)}`);
  if (options.ttl === true) await writeTtl(terminal, key, entry, options.output);
  else if (options.output === 'raw') {
    await write(terminal, entry.bytes);
    // JSON is text, which ends with a line break. Other bytes are printed as they are.
    if (entry.contentType === 'application/json') await write(terminal, '\n');
  } else if (options.output === 'table') {
    const { printValueTable } = await import('./value-table.ts');
    await printValueTable(terminal, [{ ...entry, keyBytes: key }], { showsExpiry: true });
  } else await write(terminal, entryLine(key, entry));
}

async function writeTtl(
  terminal: Terminal,
  key: Uint8Array,
  { expiresAt, revision }: RawEntry,
  output: OutputFormat,
): Promise<void> {
  // At least 1, as 0 means never.
  const seconds = expiresAt === undefined ? 0 : Math.max(1, Math.ceil((expiresAt.getTime() - Date.now()) / 1000));
  const expires = expiresAt?.toISOString() ?? '';
  if (output === 'raw') await write(terminal, `${seconds}\n`);
  else if (output === 'table') {
    await write(terminal, table(['KEY', 'TTL', 'EXPIRES'], [[keyCell(key), String(seconds), expires]]));
  } else {
    const end = expires === '' ? {} : { expiresAt: JSON.stringify(expires) };
    const members = { ...keyMembers(key), ttl: String(seconds), ...end, revision: String(revision) };
    await write(terminal, `${jsonObject(members)}\n`);
  }
}

async function runPut(terminal: Terminal, text: string, value: string | undefined, options: PutOptions): Promise<void> {
  const key = keyArgument(text, options);
  const { bytes, contentType } = await givenContent(terminal, value, options, 'put');
  const { revision } = await withClient(options, (client) =>
    client.putRaw(key, bytes, { contentType, ...writeOptions(options) }),
  );
  await writeRecord(terminal, options.output, { revision }, key);
}

export async function givenContent(
  terminal: Terminal,
  value: string | undefined,
  options: ValueOptions,
  command: 'put' | 'append',
): Promise<Pick<RawEntry, 'bytes' | 'contentType'>> {
  if (options.string && options.contentType !== undefined)
    throw new UsageError('--string and --content-type cannot be combined');
  if (options.contentType === '') warn(terminal, '--content-type is empty, so the value is stored as JSON');
  const given = Buffer.from(await givenBytes(terminal, command, value, options.file));
  const contentType = !options.contentType || isJsonType(options.contentType) ? JSON_TYPE : options.contentType;
  const bytes = contentType === JSON_TYPE ? jsonValueOf(given, options) : given;
  const problem = contentType === JSON_TYPE ? jsonProblem(bytes, 0, bytes.length) : null;
  if (problem !== null) {
    throw new UsageError(`${notJsonText('value', problem, value)}. Use --string for a text, ${RAW_REMEDY}`);
  }
  return { bytes, contentType };
}

/** `argument` is undefined if the text comes from a file or standard input, where no shell has changed it. */
function notJsonText(what: 'value' | ChangeKind, problem: Error, argument: string | undefined): string {
  return `the ${what} is not JSON: ${problem.message}${argument === undefined ? '' : `. ${QUOTING_HINT}`}`;
}

/** JSON in UTF-8, from JSON or with `--string` from any text. */
function jsonValueOf(given: Buffer, { string, file = '-' }: ValueOptions): Buffer {
  // A string may have zero bytes, so only a byte order mark makes it UTF-16.
  const isPlainString = string && isUtf8(given) && (encodingOf(given)?.markBytes ?? 0) === 0;
  try {
    const text = isPlainString ? given : utf8Bytes(given, sourceName(file));
    return string ? Buffer.from(JSON.stringify(text.toString('utf8')), 'utf8') : text;
  } catch (error) {
    if (!(error instanceof NotTextError)) throw error;
    throw new UsageError(`${error.message}. Use ${RAW_REMEDY}`, { cause: error });
  }
}

async function runChange(
  terminal: Terminal,
  kind: ChangeKind,
  text: string,
  change: string | undefined,
  options: ChangeOptions,
): Promise<void> {
  const key = keyArgument(text, options);
  const bytes = await changeBytes(terminal, kind, change, options);
  const problem = jsonProblem(bytes, 0, bytes.length);
  if (problem !== null) throw new UsageError(notJsonText(kind, problem, change));
  const { revision } = await withClient(options, (client) =>
    kind === 'patch'
      ? client.patch(key, bytes, writeOptions(options))
      : client.update(key, bytes, { ...writeOptions(options), upsert: options.upsert === true }),
  );
  await writeRecord(terminal, options.output, { revision }, key);
}

async function changeBytes(
  terminal: Terminal,
  kind: ChangeKind,
  change: string | undefined,
  options: ChangeOptions,
): Promise<Buffer> {
  // As a merge patch, the remains of "{\"$inc\":{\"n\":1}}" would store a member with an empty name.
  if (change !== undefined && /^\s*\{\s*""\s*:\s*\{/.test(change)) {
    throw new UsageError(
      `the ${kind} begins with an empty name. A shell removes an operator such as $set in double quotes, so give ` +
        '`cairn update` its operators in single quotes. To patch an empty name, pass the patch with --file',
    );
  }
  return utf8Bytes(await givenBytes(terminal, kind, change, options.file), sourceName(options.file ?? '-'));
}

/** The value, patch or update from the command line, a file or standard input. */
async function givenBytes(
  terminal: Terminal,
  command: 'put' | 'append' | ChangeKind,
  text: string | undefined,
  file: string | undefined,
): Promise<Uint8Array> {
  const what = command === 'put' || command === 'append' ? 'value' : command;
  if (text !== undefined && file !== undefined) throw new UsageError(`pass either the ${what} or --file, not both`);
  if (text === undefined && file === undefined && terminal.stdin.isTTY) {
    const help = `see \`cairn ${command} --help\``;
    throw new UsageError(`the ${what} is missing: pass it as an argument, with --file or on standard input; ${help}`);
  }
  return text === undefined ? await readAll(file ?? '-', terminal) : Buffer.from(text, 'utf8');
}

/** Rejects flags that would have no effect, because each of them is meant to protect keys. */
function checkSelection(command: ChangeKind | 'del', key: string | undefined, options: ManyKeysOptions): void {
  const { prefix, all, filter, dryRun, ifRevision, ifExists, ifAbsent, ifUnchangedSince, timeout } = options;
  if ([key, prefix, all].filter((each) => each !== undefined).length !== 1) {
    throw new UsageError(`pass exactly one of a key, --prefix and --all; see \`cairn ${command} --help\``);
  }
  if (key === undefined && (ifRevision ?? ifExists ?? ifAbsent) !== undefined) {
    throw new UsageError('a condition such as --if-revision applies to a single key, not to --prefix or --all');
  }
  if (key !== undefined && (filter ?? dryRun) !== undefined) {
    throw new UsageError('--filter and --dry-run require --prefix or --all instead of a key');
  }
  if (filter === undefined && (ifUnchangedSince ?? timeout) !== undefined) {
    throw new UsageError('--if-unchanged-since and --timeout require --filter');
  }
  if (filter === undefined && options.runId !== undefined) throw new UsageError('--run-id requires --filter');
  // An empty variable in a script must not select everything.
  if (prefix === '') {
    const verb = command === 'del' ? 'delete' : command;
    throw new UsageError(`the prefix is empty. To ${verb} all keys, use --all`);
  }
}

async function runDelete(terminal: Terminal, text: string, options: ConditionOptions): Promise<void> {
  const key = keyArgument(text, options);
  const { deleted, revision } = await withClient(options, (client) => client.delete(key, writeOptions(options)));
  await writeRecord(terminal, options.output, { deleted, revision }, key);
}
