/**
 * Lines for `cairn batch` come from people and from other programs, so they may have more than the
 * format of a backup allows (streams/backup/FORMAT.md). This file drops what has no effect, and leaves the
 * rest to the strict reader.
 */
import {
  escapedValue,
  parseAnyLine,
  parseLine,
  type ExportEnd,
  type OperationLine,
} from '../../../streams/backup/format/line-reader.js';
import { isConditionName } from '../../../base/condition-name.js';
import { invalidRequest, CairnError } from '../../../base/errors.js';
import { parseDuration, timeToMs } from '../../../base/times.js';
import { fromBase64 } from '../../../encoding/codec/base64.js';
import { membersOf } from './import/json-members.js';

/** `kind` names the mistake and its member, so that a caller can warn once of each. */
export type OnMistake = (kind: string, text: string) => void;

/** Every line of a file may have other member names. */
const MAX_WARNINGS = 100;

/** Passes on the first mistake of each kind. */
export function oncePerKind(warn: (text: string) => void): OnMistake {
  const kinds = new Set<string>();
  return (kind, text) => {
    if (kinds.size > MAX_WARNINGS || kinds.has(kind)) return;
    kinds.add(kind);
    const rest = kinds.size > MAX_WARNINGS ? 'Further mistakes of any kind' : 'Further lines like it';
    warn(`${text}. ${rest} get no warning`);
  };
}

/** The protocol has 32 bits for a ttl in whole seconds. */
const MAX_WHOLE_TTL_SECONDS = 0xffff_ffff;

/** `line` is one JSON object. Throws a CairnError if it names no operation, or has a condition. */
export function parseLooseLine(line: Buffer, onMistake: OnMistake): OperationLine | ExportEnd {
  try {
    return parseLine(line);
  } catch (error) {
    if (!(error instanceof CairnError) || error.code !== 'invalid_request') throw error;
    return parseMended(line, onMistake);
  }
}

function parseMended(line: Buffer, onMistake: OnMistake): OperationLine | ExportEnd {
  const found = membersOf(line, (name) =>
    onMistake(`twice ${name}`, `${JSON.stringify(name.slice(0, 100))} appears twice; the last one is used`),
  );
  const members = new Map([...found].map(([name, json]) => [name, json.toString()]));
  const value = found.get('value');
  const escaped = value && escapedValue(line, value);
  if (escaped) members.set('value', escaped.toString());
  const used = usedNames(members);
  if (used.length === 0) return parseIncomplete(line, members);
  refuseConditions(members);
  for (const name of members.keys()) {
    if (used.includes(name) || name === 'revision') continue;
    onMistake(`ignored ${name}`, `the member ${JSON.stringify(name.slice(0, 100))} has no effect here, and is ignored`);
    members.delete(name);
  }
  for (const name of used) if (name.endsWith('Base64')) mendBase64(members, name, onMistake);
  mendDuration(members);
  const ttlText = members.get('ttl') ?? '';
  const ttl = /^\d+$/.test(ttlText) && Number(ttlText) <= MAX_WHOLE_TTL_SECONDS ? Number(ttlText) : null;
  if (ttl !== null) members.delete('ttl');
  if (ttl === 0) onMistake('ttl', '"ttl":0 means that the key never expires');
  const parsed = parseAnyLine(Buffer.from(`{${[...members].map(([name, json]) => `"${name}":${json}`).join(',')}}`));
  if (ttl === null || ttl === 0 || 'count' in parsed) return parsed;
  return { ...parsed, operation: { ...parsed.operation, ttlSeconds: ttl } };
}

/** An unknown member is no error here. The message names it after the cause, because it may be a misspelling. */
function parseIncomplete(line: Buffer, members: ReadonlyMap<string, string>): OperationLine | ExportEnd {
  try {
    return parseAnyLine(line);
  } catch (error) {
    if (!(error instanceof CairnError) || error.extra?.['unknownMember'] === undefined || members.has('done'))
      throw error;
    const name = members.has('key') || members.has('keyBase64') ? 'value' : 'key';
    const cause = `an item needs exactly one of "${name}" and "${name}Base64"`;
    throw new CairnError(error.code, `${cause}; ${error.message}`, { extra: error.extra });
  }
}

/** A ttl such as "10m" becomes its seconds. */
function mendDuration(members: Map<string, string>): void {
  const json = members.get('ttl') ?? '';
  const seconds = json.startsWith('"') ? parseDuration(json.slice(1, -1), 's') : Number.NaN;
  if (!Number.isNaN(seconds)) members.set('ttl', String(seconds));
}

function refuseConditions(members: ReadonlyMap<string, string>): void {
  for (const [name, json] of members) {
    if (!isConditionName(name) || json === 'false') continue;
    const problem = `${JSON.stringify(name.slice(0, 100))} is a condition`;
    throw invalidRequest(`${problem}; a batch can't honour it, so use \`cairn put\` or \`cairn txn\``);
  }
}

/** Returns the members that have an effect. Returns none if the line lacks a key, or has a key and no value. */
function usedNames(members: ReadonlyMap<string, string>): string[] {
  const first = (...names: string[]): string[] => names.filter((name) => members.has(name)).slice(0, 1);
  const deleted = first('deleteBase64', 'delete');
  if (deleted.length > 0) return deleted;
  const key = first('keyBase64', 'key');
  if (key.length === 0 || members.has('value') === members.has('valueBase64')) return [];
  const value = members.has('value') ? ['value'] : ['valueBase64', 'contentType'];
  const hasTime = !Number.isNaN(timeToMs(textOf(members.get('expiresAt')) ?? ''));
  return [...key, ...value, ...(hasTime ? first('ttl', 'expiresAt') : ['ttl'])];
}

/**
 * Takes base64url, missing padding and white space. Other characters stay, as they would be lost.
 */
function mendBase64(members: Map<string, string>, name: string, onMistake: OnMistake): void {
  const text = textOf(members.get(name));
  if (text === null || fromBase64(text) !== null || !/^[\w+/\s-]*(?:=\s*){0,2}$/.test(text)) return;
  onMistake(`base64 ${name}`, `"${name}" is not standard base64, but is decoded anyway`);
  members.set(name, `"${Buffer.from(text, 'base64').toString('base64')}"`);
}

function textOf(json: string | undefined): string | null {
  return json?.startsWith('"') === true ? (JSON.parse(json) as string) : null;
}
