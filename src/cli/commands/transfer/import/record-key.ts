/** The key of a plain JSON record, from the members that `--key` names. */
import { OPEN_BRACE, OPEN_BRACKET } from '../../../../encoding/import/json-splitter.ts';
import { UsageError } from '../../../exit-code.ts';
import { dottedNameWarning } from './column-paths.ts';
import type { Source } from './format.ts';
import { excerpt, membersOf, onlyFields, stringOf } from './json-members.ts';
import { KeyTemplate, ROW_NUMBER, rowNumberHint, type KeyMember } from './key-template.ts';

/** MongoDB's Extended JSON wraps these types in an object of one string. */
const WRAPPED_TEXTS = ['$oid', '$numberLong', '$numberInt', '$numberDecimal', '$uuid'];
const UUID_SUBTYPE = '04';

interface BesideRecord {
  /** As in RecordPiece. */
  readonly outerId: Buffer | undefined;
  /** The key of an exported item, which `{key}` stands for even if the item has `keyBase64`. */
  readonly oldKey: string | Uint8Array | undefined;
}

export type KeyOfRecord = (record: Buffer, rowNumber: number, beside: BesideRecord) => string | Uint8Array;

/** The function checks the record too. It throws a UsageError or a CairnError without a line. */
export function recordKeys(text: string, { warn }: Source): KeyOfRecord {
  const template = new KeyTemplate(text);
  return (record, rowNumber, { outerId, oldKey }) => {
    const members = membersOf(record);
    if (outerId !== undefined && !members.has('_id')) members.set('_id', outerId);
    for (const { name, path } of template.members) {
      if (path.length > 1 && members.has(name)) warn(`dotted ${name}`, dottedNameWarning(name));
    }
    return template.keyOf((member) => {
      if (member.name === 'key' && oldKey !== undefined) return oldKey;
      if (member.name === ROW_NUMBER && !members.has(ROW_NUMBER)) return String(rowNumber);
      return textOf(member, fieldOf(members, member, '--key'));
    });
  };
}

/** A member whose name contains dots takes precedence over a nested path. */
export function fieldOf(record: ReadonlyMap<string, Buffer>, { name, path }: KeyMember, flag: string): Buffer {
  let value = record.get(name);
  if (value !== undefined) return value;
  const refuse = (depth: number, found: string): never => {
    const parent = depth === 0 ? 'the record' : JSON.stringify(path.slice(0, depth).join('.'));
    throw new UsageError(`${flag} needs the field ${JSON.stringify(name)}, but ${parent} ${found}`);
  };
  for (const [depth, step] of path.entries()) {
    if (value?.[0] === OPEN_BRACKET) refuse(depth, `is an array, and ${flag} cannot select its elements`);
    if (value !== undefined && value[0] !== OPEN_BRACE) refuse(depth, `is ${excerpt(value)}, not an object`);
    const members: ReadonlyMap<string, Buffer> = value === undefined ? record : membersOf(value);
    value = members.get(step) ?? refuse(depth, `has ${onlyFields([...members.keys()])}${rowNumberHint([name])}`);
  }
  return value!;
}

function textOf({ name }: KeyMember, value: Buffer): string {
  const text = value[0] === OPEN_BRACE ? unwrapped(membersOf(value)) : (stringOf(value) ?? wordOf(value));
  if (text !== null) return text;
  throw new UsageError(
    `expected a string, a number or a boolean in ${JSON.stringify(name)} for --key, found ${excerpt(value)}`,
  );
}

function wordOf(value: Buffer): string | null {
  const word = value[0] === OPEN_BRACKET ? 'null' : value.toString();
  return word === 'null' ? null : withoutZeroFraction(word);
}

/**
 * Tools that hold all numbers as doubles write the id 7 as 7.0. Other numbers stay as they are
 * written.
 */
function withoutZeroFraction(number: string): string {
  return number.replace(/\.0+$/, '');
}

function unwrapped(members: ReadonlyMap<string, Buffer>): string | null {
  return members.size === 1 ? wrappedText(...[...members][0]!) : null;
}

/** The text of a wrapper `{type: value}`, which is the same for its relaxed and canonical form. Null for other types. */
export function wrappedText(type: string, value: Buffer): string | null {
  if (WRAPPED_TEXTS.includes(type)) return stringOf(value);
  if (type === '$numberDouble') return withoutZeroFraction(stringOf(value) ?? '');
  if (type === '$date') return dateOf(value);
  return type === '$binary' && value[0] === OPEN_BRACE ? uuidOf(membersOf(value)) : null;
}

/** Always with milliseconds, so that the texts sort by time. */
function dateOf(value: Buffer): string | null {
  const ms = value[0] === OPEN_BRACE ? stringOf(membersOf(value).get('$numberLong')) : value.toString();
  const text = stringOf(value);
  // Without a zone, the text would depend on this machine.
  if (text !== null && !/T.*(?:Z|[+-]\d\d:?\d\d)$/.test(text)) return null;
  const date = new Date(text ?? Number(ms ?? Number.NaN));
  return Number.isNaN(date.getTime()) ? null : date.toISOString();
}

function uuidOf(binary: ReadonlyMap<string, Buffer>): string | null {
  const hex = Buffer.from(stringOf(binary.get('base64')) ?? '', 'base64').toString('hex');
  if (stringOf(binary.get('subType')) !== UUID_SUBTYPE || hex.length !== 32) return null;
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}
