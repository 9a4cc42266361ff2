import { REVISIONS_PER_MS, revisionToMs } from '../../../src/base/times.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { isTombstone } from '../../../src/storage/lsm/record.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { EXPIRIES, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { RowReader, RowWriter } from '../../../src/replication/groups/rows.ts';
import { storedVersion } from '../../../src/database/reads/record-view.ts';
import type {
  PlainWrite,
  Command,
  Compare,
  CompareOperator,
  Delete,
  Get,
  Increment,
  Outcome,
  Patch,
  Put,
  Txn,
  TxnOperation,
} from '../../../src/database/commands/command.ts';
import type { Condition } from '../../../src/database/commands/condition.ts';
import { problemOf, specOf } from '../../../src/database/commands/command-table.ts';
import { NOT_HERE, type State, type Version } from '../../../src/database/commands/state.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import type { StoredVersion } from '../../../src/encoding/codec/versions.ts';
import { PLAIN_STATE } from './plain-state.ts';

/** The revision at which everything is evaluated. */
const NOW = 1_000_000 * REVISIONS_PER_MS;
const LIMITS = { maxValueBytes: 100, maxEntryBytes: 200 };

/**
 * Runs a script. Lines `given KEY REVISION VALUE` and `given KEY on-disk` make the state. A line
 * that begins with ">" is a command, and its outcome stands below it. Returns the whole text with
 * the actual outcomes.
 */
export function runScript(text: string): string {
  const versions = new Map<string, Version>();
  const lines: string[] = [];
  for (const line of text.split('\n')) {
    if (line.startsWith('  ')) continue;
    lines.push(line);
    const [first, ...words] = line.match(/`[^`]*`|\S+/g) ?? [];
    if (first === 'given') versions.set(words[0]!, words[1] === 'on-disk' ? NOT_HERE : versionOf(words.slice(1)));
    else if (first === '>') lines.push(...execute(commandOf(words), versions).map((said) => `  ${said}`));
  }
  return lines.join('\n');
}

function versionOf([revision, value = '1', ...rest]: readonly string[]): Version {
  const { type = '', ttl = '0' } = optionsOf(rest);
  const writer = new RowWriter().open(new PayloadSlabs(1024));
  const expiresAt = ttl === '0' ? 0 : NOW + Number(ttl) * 1000 * REVISIONS_PER_MS;
  writer.put(USER_DATA, hashKey(Buffer.from('k'), 1), Buffer.from(unquoted(value)), expiresAt, type);
  const { payload } = writer;
  const { recordStart, recordLength } = firstRow(payload);
  return { revision: Number(revision), bytes: payload, recordStart, recordLength };
}

function firstRow(payload: Uint8Array): RowReader {
  const reader = new RowReader().open(payload, 0, payload.length, NOW);
  reader.next();
  return reader;
}

function optionsOf(words: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(words.filter((word) => /^\w+=/.test(word)).map((word) => word.split('=')));
}

function execute(command: Command, versions: ReadonlyMap<string, Version>): string[] {
  const problem = problemOf(command, LIMITS);
  if (problem !== null) return [outcomeText(problem)];
  const missing: string[] = [];
  const state: State = {
    ...PLAIN_STATE,
    revision: 50,
    read: ({ bytes }) => {
      const name = Buffer.from(bytes).toString();
      const version = versions.get(name) ?? null;
      if (version === NOT_HERE) missing.push(name);
      return version;
    },
  };
  const rows = new RowWriter().open(new PayloadSlabs(1024));
  const outcome = specOf(command).evaluate(command, state, LIMITS, NOW, rows);
  if (outcome === 'needs-fetch') return [`fetch ${missing.join(' ')}`];
  return [...rowTexts(rows.payload), outcomeText(outcome)];
}

function rowTexts(payload: Uint8Array): string[] {
  const texts: string[] = [];
  const rows = new RowReader().open(payload, 0, payload.length, NOW);
  while (rows.next()) {
    // A value that expires has a second row, which watches read (src/database/commands/expiry-rows.ts).
    if (rows.namespace === EXPIRIES) continue;
    const key = Buffer.from(payload.subarray(rows.keyStart, rows.keyStart + rows.keyLength)).toString();
    const record = payload.slice(rows.recordStart, rows.recordStart + rows.recordLength);
    if (isTombstone(record, 0)) {
      texts.push(`row ${key} deleted`);
      continue;
    }
    texts.push(`row ${key} = ${contentText(storedVersion(record, NOW))}`);
  }
  return texts;
}

function contentText({ value, contentType, expiresAtMs }: StoredVersion): string {
  const expiry = expiresAtMs === 0 ? '' : `, expires in ${(expiresAtMs - revisionToMs(NOW)) / 1000} s`;
  return `${Buffer.from(value).toString()}${contentType && ` (${contentType})`}${expiry}`;
}

function outcomeText(outcome: Outcome): string {
  if (outcome instanceof CairnError) return `${outcome.code}: ${outcome.message}`;
  const { revision, deleted, deletedCount, results, succeeded, found } = outcome;
  const at = revision === NOW ? 'now' : `at ${revision}`;
  if (found === null) return 'nothing found';
  if (found !== undefined) return `found ${contentText(found)}, ${at}`;
  const list = succeeded === undefined ? '' : succeeded ? ', success' : ', failure';
  if (deletedCount !== undefined) return `answer ${at}, ${deletedCount} deleted`;
  if (results?.length === 0) return `answer ${at}${list}`;
  if (results !== undefined) return `answer ${at}${list}: ${results.map(outcomeText).join('; ')}`;
  return `answer ${at}${deleted === undefined ? '' : deleted ? ', deleted' : ', nothing deleted'}`;
}

function commandOf([kind, ...words]: readonly string[]): Command {
  if (kind === 'txn') return txnOf(words);
  if (kind === 'delete-unchanged') {
    const keys = words.slice(1).map((name) => hashKey(Buffer.from(name), 1));
    return { kind: 'deleteUnchanged', keys, upTo: Number(words[0]) };
  }
  if (kind !== 'batch') return single([kind!, ...words]) as Put | Delete | Patch;
  return { kind, operations: listOf(words).map((operation) => single(operation) as PlainWrite) };
}

/** `when COMPARE + COMPARE then OPERATION + OPERATION else OPERATION`. Each part may be missing. */
function txnOf(words: readonly string[]): Txn {
  const lists = new Map<string, string[]>(['when', 'then', 'else'].map((name) => [name, []]));
  let list = lists.get('then')!;
  for (const word of words) {
    const next = lists.get(word);
    if (next === undefined) list.push(word);
    else list = next;
  }
  const operations = (name: string): TxnOperation[] =>
    listOf(lists.get(name)!).map((operation) => single(operation) as TxnOperation);
  return {
    kind: 'txn',
    compares: listOf(lists.get('when')!).map(compareOf),
    success: operations('then'),
    failure: operations('else'),
  };
}

/** `KEY exists`, `KEY absent`, `KEY revision = 10`, `KEY value < 5` or `KEY /a/b < 5`. */
function compareOf([name, target, operator, operand]: readonly string[]): Compare {
  const key = hashKey(Buffer.from(name!), 1);
  if (target === 'exists' || target === 'absent') return { target: 'exists', key, exists: target === 'exists' };
  const compare = { key, operator: operator as CompareOperator };
  if (target === 'revision') return { target, ...compare, revision: Number(operand) };
  return {
    target: 'value',
    ...compare,
    path: target === 'value' ? '' : target!,
    value: Buffer.from(unquoted(operand!)),
  };
}

/** Splits at each "+". */
function listOf(words: readonly string[]): string[][] {
  if (words.length === 0) return [];
  const parts: string[][] = [[]];
  for (const word of words) {
    if (word === '+') parts.push([]);
    else parts.at(-1)!.push(word);
  }
  return parts;
}

function single([kind, name, ...rest]: readonly string[]): Put | Delete | Patch | Get | Increment {
  const { type = '', ttl, by = '1', ...options } = optionsOf(rest);
  const key = hashKey(Buffer.from(name!), 1);
  const condition = conditionOf(options['if']);
  if (kind === 'delete') return { kind, key, condition };
  if (kind === 'get') return { kind, key };
  if (kind === 'increment') {
    const path = rest.find((word) => word.startsWith('/')) ?? '';
    const createParents = options['parents'] === 'create';
    return { kind, key, path, by: Number(by), createParents, ...(ttl !== undefined && { ttlSeconds: Number(ttl) }) };
  }
  const expiry = { ttlSeconds: Number(ttl ?? 0), expiresAtMs: 0 };
  if (kind === 'merge' || kind === 'patch') {
    const patch = Buffer.from(unquoted(rest[0]!));
    const format = kind === 'merge' ? 'merge' : 'json';
    return { kind: 'patch', key, format, patch, expiry: ttl === undefined ? null : expiry, condition };
  }
  if (kind !== 'put')
    throw new Error(`expected put, delete, get, merge, patch, increment, batch or txn, found ${kind}`);
  return {
    kind,
    key,
    value: Buffer.from(unquoted(rest[0]!)),
    contentType: type,
    expiry,
    condition,
  };
}

function conditionOf(text: string | undefined): Condition | null {
  if (text === undefined) return null;
  if (text === 'absent') return { absent: true };
  if (text === 'exists') return { exists: true };
  return { revisions: text.split(',').filter(Boolean).map(Number) };
}

function unquoted(word: string): string {
  return word.replaceAll('`', '');
}
