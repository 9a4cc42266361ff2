// MongoDB exports the types that JSON lacks as objects with one member, such as {"$date":"2026-01-31T12:00:00Z"}. To a
// query such a wrapper is an ordinary object, so a range or a sum misses it. `--extended-json unwrap` replaces wrappers
// by strings and numbers. It edits the text, because parsing the value would round its long numbers.

import { jsonProblem } from '../../../../encoding/codec/json-scan.ts';
import { JsonText } from '../../../../encoding/json/json-text.ts';
import { positionText, type Item, type ReadOptions, type Source } from './format.ts';
import { excerpt, stringOf } from './json-members.ts';
import { wrappedText } from './record-key.ts';

interface Wrapper {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  /** The JSON text that replaces the wrapper, or null if there is no equivalent. */
  readonly plain: string | null;
}

const NUMBER_TYPES = ['$numberInt', '$numberLong', '$numberDouble', '$numberDecimal'];
const TYPES: ReadonlySet<string> = new Set([
  ...NUMBER_TYPES,
  ...['$oid', '$date', '$uuid', '$binary'],
  // These types are never unwrapped.
  ...['$timestamp', '$regularExpression', '$minKey', '$maxKey', '$code', '$symbol', '$dbPointer', '$undefined'],
]);
const JSON_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
const OBJECT_ID_CELL = /^\s*ObjectId\(("?)(?<id>[\da-f]{24})\1\)\s*$/;
const DOLLAR = 0x24;

/** Returns the function that applies `--extended-json` to an item, or null if there is nothing to do. */
export function extendedJsonStep({ extendedJson, key }: ReadOptions, source: Source): ((item: Item) => Item) | null {
  if (extendedJson === 'unwrap') return (item) => unwrapped(item, source);
  // The records of mongoexport need --key, so other imports are not searched for wrappers.
  if (extendedJson === 'keep' || key === undefined) return null;
  let hasWarned = false;
  return (item) => {
    const json = hasWarned ? null : jsonWithDollar(item);
    const wrapper = json === null ? undefined : wrappersIn(json).find(({ plain }) => plain !== null);
    if (wrapper === undefined) return item;
    hasWarned = true;
    source.warn(
      'extended JSON',
      `${positionText(item)}: ${wrapper.type} is MongoDB's Extended JSON, which filters and sums treat as an object. ` +
        '--extended-json unwrap stores plain strings and numbers, and --extended-json keep silences this warning',
    );
    return item;
  };
}

/** Applies `--extended-json` to a cell of a table, in which mongoexport writes an id as `ObjectId(...)`. */
export function unwrappedCell(cell: string, { extendedJson }: ReadOptions, { warn }: Source): string {
  const id = OBJECT_ID_CELL.exec(cell)?.groups!['id'];
  if (id === undefined || extendedJson === 'keep') return cell;
  if (extendedJson === 'unwrap') return id;
  const remedy = '--extended-json unwrap stores only the id, and --extended-json keep silences this warning';
  warn('ObjectId', `${cell} is stored with its wrapper. ${remedy}`);
  return cell;
}

/** Returns the value of an item if it is valid JSON that may contain a wrapper. */
function jsonWithDollar({ operation }: Item): Buffer | null {
  if (!('bytes' in operation) || operation.contentType !== 'application/json') return null;
  const json = Buffer.from(operation.bytes.buffer, operation.bytes.byteOffset, operation.bytes.length);
  return json.includes(DOLLAR) && jsonProblem(json, 0, json.length) === null ? json : null;
}

function unwrapped(item: Item, { warn }: Source): Item {
  const json = jsonWithDollar(item);
  if (json === null) return item;
  const parts: Buffer[] = [];
  let copied = 0;
  for (const { type, start, end, plain } of wrappersIn(json)) {
    if (plain === null) {
      const found = `${positionText(item)}: ${excerpt(json.subarray(start, end))}`;
      warn(
        type,
        `${found} cannot be converted to plain JSON, and is stored unchanged. Further values like it get no warning`,
      );
      continue;
    }
    parts.push(json.subarray(copied, start), Buffer.from(plain));
    copied = end;
  }
  const { number, ordinal, bytes, lease } = item;
  const operation = { ...item.operation, bytes: Buffer.concat([...parts, json.subarray(copied)]) };
  return { number, bytes, operation, ...(ordinal !== undefined && { ordinal }), ...(lease !== undefined && { lease }) };
}

/** Finds the outermost wrappers, in the order of the text. */
function wrappersIn(json: Buffer): Wrapper[] {
  const text = new JsonText(json);
  const wrappers: Wrapper[] = [];
  for (let value = 0; value < text.next(0); value++) {
    const [name, content, next] = [value + 1, value + 2, text.next(value)];
    const hasOneMember = text.isObject(value) && next > content && text.next(content) === next;
    const type = hasOneMember ? text.string(name) : '';
    if (!TYPES.has(type)) continue;
    const plain = plainJson(type, json.subarray(text.start(content), text.end(content)));
    wrappers.push({ type, start: text.start(value), end: text.end(value), plain });
    value = next - 1;
  }
  return wrappers;
}

function plainJson(type: string, content: Buffer): string | null {
  // JSON has no NaN and no Infinity.
  if (NUMBER_TYPES.includes(type)) return JSON_NUMBER.exec(stringOf(content) ?? content.toString())?.[0] ?? null;
  const text = wrappedText(type, content);
  if (text === null) return null;
  // A year outside of 0 to 9999 begins with a sign, and would sort before all other dates.
  if (type === '$date' && (/^[+-]/.test(text) || hasImpossibleDay(stringOf(content)))) return null;
  return JSON.stringify(text);
}

/** JavaScript reads February 30 as a day in March. */
function hasImpossibleDay(date: string | null): boolean {
  return date !== null && new Date(date.slice(0, 10)).getUTCDate() !== Number(date.slice(8, 10));
}
