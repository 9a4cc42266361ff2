import type { Command } from 'commander';
import type { InvalidValue, SchemaEntry, SchemaReport } from '../../../client/management/bodies.ts';
import * as calls from '../../../client/management/calls.ts';
import { callHttp } from '../../connect/call-http.ts';
import { addHttpOptions, callHttpPort, fetchAnswer, httpPort, type HttpPort } from '../../connect/call-management.ts';
import type { OutputOptions } from '../../connect/connection-options.ts';
import { EXIT_CODES, ReportedError, UsageError } from '../../exit-code.ts';
import { readJson } from '../../input/input.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { cell, printable, say, warn, write, writeRows, type Terminal } from '../../terminal/output.ts';
import { schemaTypes, typeName, type Json } from './schema-types.ts';

type Options = OutputOptions & HttpPort;
type SetOptions = Options & { readonly warn?: true; readonly schemaVersion?: number };

/** The last line of a check. */
interface Summary extends Partial<SchemaReport> {
  readonly done?: boolean;
  readonly error?: { readonly detail: string };
}

const MAX_CHECK_MS = 24 * 3_600_000;

export function defineSchema(schema: Command, terminal: Terminal): void {
  schema.addHelpText(
    'after',
    `
A JSON Schema (2020-12 or draft-07) for a prefix checks every value that is written under it. The longest
prefix of a key applies. A value that does not fit is refused, and the error names each violation.

Examples:
  cairn schema check user: user.schema.json      which stored values would not fit; exit code 1 if some
  cairn schema check user:                       the same with the schema that is set
  cairn schema set user: user.schema.json        all partitions check writes from now on
  cairn schema set user: user.schema.json --warn log and count values that do not fit, refuse none
  cairn schema get                               all schemas
  cairn schema get user: > user.schema.json
  cairn schema types user: > user.ts             TypeScript types of the values
  cairn schema del user:`,
  );
  const add = (name: string, description: string): Command =>
    addHttpOptions(schema.command(name).description(description));
  add('set <prefix> [file]', 'set the schema of a prefix; - or no file is standard input')
    .option('--warn', 'accept writes that violate the schema, and only log and count them')
    .option('--schema-version <n>', 'change nothing unless this number is higher than the stored one', wholeNumber(1))
    .action((prefix: string, file: string | undefined, options: SetOptions) =>
      set(terminal, prefix, file ?? '-', options),
    );
  add('get [prefix]', 'print the schema of a prefix, or list all').action(
    (prefix: string | undefined, options: Options) =>
      prefix === undefined ? list(terminal, options) : get(terminal, prefix, options),
  );
  add('check <prefix> [file]', 'list the stored values that would not fit a schema; changes nothing').action(
    check.bind(null, terminal),
  );
  add('types <prefix>', 'print TypeScript types for the values under a prefix')
    .option('--name <name>', 'name of the generated TypeScript type; by default derived from the prefix')
    .action(types.bind(null, terminal));
  add('del <prefix>', 'delete the schema of a prefix').action(remove.bind(null, terminal));
}

function checkedPrefix(prefix: string): string {
  if (prefix === '') throw new UsageError('the prefix must not be empty');
  return prefix;
}

async function set(terminal: Terminal, prefix: string, file: string, options: SetOptions): Promise<void> {
  const wantedMode = options.warn === true ? 'warn' : 'enforce';
  const call = calls.setSchema(
    checkedPrefix(prefix),
    (await readJson(file, terminal)).toString(),
    wantedMode,
    options.schemaVersion,
  );
  const result = await callHttpPort(options, call);
  const { version, mode, schemaVersion = 0, unchecked, pending } = result;
  if (schemaVersion > (options.schemaVersion ?? Infinity))
    say(terminal, `nothing changed: the stored schema has the higher schema version ${schemaVersion}`);
  else if (mode !== wantedMode) say(terminal, `the mode stays ${mode}; to change it, omit --schema-version`);
  sayUnchecked(terminal, unchecked);
  sayPending(terminal, pending);
  const header = ['PREFIX', 'VERSION', 'MODE', ...(schemaVersion > 0 ? ['SCHEMA-VERSION'] : [])];
  const row = [prefix, String(version), mode, String(schemaVersion)].slice(0, header.length);
  await writeRows(terminal, options.output, result, header, [row]);
}

function sayUnchecked(terminal: Terminal, pointers: readonly string[] = []): void {
  for (const pointer of pointers) say(terminal, `this schema keyword is not checked: ${pointer}`);
}

function sayPending(terminal: Terminal, pending: readonly number[] | undefined): void {
  if (pending === undefined) return;
  const text =
    pending.length === 1
      ? `partition ${pending[0]} does not answer: it applies the change when it is available`
      : `${pending.length} partitions do not answer (${pending.slice(0, 10).join(', ')}...): ` +
        'they apply the change when they are available';
  say(terminal, `stored, but ${text}. Repeat the command to check`);
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  const { json, text } = await fetchAnswer(httpPort(options), calls.listSchemas);
  for (const each of json.items) warnOfPatterns(terminal, each);
  // The text keeps every digit of the schemas.
  if (options.output === 'json') return write(terminal, `${text}\n`);
  const { items } = json;
  const rows = items.map(({ prefix, version, mode, schema }) => [
    prefix,
    String(version),
    mode,
    JSON.stringify(schema),
  ]);
  const header = ['PREFIX', 'VERSION', 'MODE', 'SCHEMA'];
  if (items.some(({ schemaVersion }) => schemaVersion !== undefined)) {
    // Scripts rely on the positions of raw columns. In a table, a long schema would push a later column out of sight.
    const column = options.output === 'table' ? 3 : 4;
    header.splice(column, 0, 'SCHEMA-VERSION');
    for (const [i, row] of rows.entries()) row.splice(column, 0, String(items[i]!.schemaVersion ?? '-'));
  }
  await writeRows(terminal, options.output, items, header, rows);
}

/** Prints the schema alone, so that the output can be edited and set again. */
async function get(terminal: Terminal, prefix: string, options: Options): Promise<void> {
  const stored = await entry(prefix, options);
  warnOfPatterns(terminal, stored);
  await write(terminal, `${JSON.stringify(stored.schema, null, options.output === 'table' ? 2 : 0)}\n`);
}

function warnOfPatterns(terminal: Terminal, { prefix, warning }: SchemaEntry): void {
  if (warning !== undefined) warn(terminal, printable(`the schema of ${JSON.stringify(prefix)}: ${warning}`));
}

function entry(prefix: string, options: Options): Promise<SchemaEntry> {
  return callHttpPort(options, calls.getSchema(checkedPrefix(prefix)));
}

async function types(terminal: Terminal, prefix: string, options: Options & { readonly name?: string }): Promise<void> {
  const { schema } = await entry(prefix, options);
  await write(terminal, schemaTypes(schema as Json, typeName(options.name ?? prefix)));
}

async function remove(terminal: Terminal, prefix: string, options: Options): Promise<void> {
  const { json, text } = await fetchAnswer(httpPort(options), calls.deleteSchema(checkedPrefix(prefix)));
  const { deleted, pending } = json;
  sayPending(terminal, pending);
  if (options.output === 'json') await write(terminal, `${text}\n`);
  if (deleted) return;
  say(terminal, `there is no schema for ${JSON.stringify(prefix)}`);
  throw new ReportedError(EXIT_CODES.notFound);
}

/**
 * Prints a line for each value that does not fit a new schema, or without a file the one that is
 * set. Exit code 1 if there is one.
 */
async function check(terminal: Terminal, prefix: string, file: string | undefined, options: Options): Promise<void> {
  const body =
    file === undefined ? JSON.stringify((await entry(prefix, options)).schema) : await readJson(file, terminal);
  const call = calls.checkSchema(checkedPrefix(prefix), body.toString());
  const headers = { Accept: 'application/x-ndjson' };
  const response = await callHttp(httpPort({ ...options, timeoutMs: MAX_CHECK_MS }), call, { headers });
  let rest = '';
  let last: Summary = {};
  const decoder = new TextDecoder();
  for await (const chunk of response.body) {
    const lines = (rest + decoder.decode(chunk as Uint8Array, { stream: true })).split('\n');
    rest = lines.pop()!;
    for (const line of lines) {
      const found = JSON.parse(line) as InvalidValue & Summary;
      if (found.done !== undefined) last = found;
      else await write(terminal, options.output === 'json' ? `${line}\n` : invalidValueLines(found));
    }
  }
  if (last.done !== true)
    throw new Error(last.error?.detail ?? 'the connection was lost before the check had finished');
  sayUnchecked(terminal, last.unchecked);
  const { checked = 0, count = 0 } = last;
  if (checked === 0)
    say(
      terminal,
      `no stored value is under ${JSON.stringify(prefix)}, or schemas of longer prefixes apply to all of them`,
    );
  else say(terminal, `${count} of ${checked} values do not fit`);
  if (count > 0) throw new ReportedError(EXIT_CODES.error);
}

function invalidValueLines({ key, keyBase64, violations }: InvalidValue): string {
  const name = key ?? `${keyBase64} (base64)`;
  return violations
    .map(({ path, message }) => `${cell(name)}\t${cell(path || 'the value')}\t${cell(message)}\n`)
    .join('');
}
