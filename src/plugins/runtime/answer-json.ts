import { stringifyWithBigints } from '../../base/bigint-json.ts';
import { found, typeTagOf } from '../../client/found.ts';

/** Every value that `JSON.stringify` encodes lossily leaves one of these patterns in the output. */
const TRACE_OF_LOSS = /null|\{\}|\{"0":|"Buffer"/;
const KINDS_WITH_JSON: ReadonlySet<string> = new Set(['Object', 'Array', 'Number', 'String', 'Boolean', 'Error']);

/**
 * Encodes what a handler gives to its caller. A typed array becomes an array of numbers, and a bigint its digits.
 * Throws a TypeError for what JSON would lose: NaN, a Map, a Promise that nobody awaited, a cycle.
 *
 * A replacer makes `JSON.stringify` several times slower, so it runs only after a trace of a loss.
 */
export function answerJson(value: unknown, where: string): string {
  if (value === undefined || value === null) return 'null';
  const quick = ArrayBuffer.isView(value) ? undefined : plainJson(value);
  if (quick !== undefined && !TRACE_OF_LOSS.test(quick)) return quick;
  const text = stringifyWithBigints(value, function (name, converted) {
    // A Buffer has been through its `toJSON` by now.
    const member = ArrayBuffer.isView(this[name]) ? this[name] : converted;
    if (ArrayBuffer.isView(member) && !(member instanceof DataView)) return Array.from(member as Uint8Array);
    if (isLost(member)) throw notJson(where, member, name);
    return member;
  });
  if (text === undefined) throw notJson(where, value, '');
  return text;
}

function plainJson(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    // The second attempt writes a bigint, or fails too and names the member.
    return undefined;
  }
}

function isLost(value: unknown): boolean {
  if (typeof value === 'number') return !Number.isFinite(value);
  if (typeof value !== 'object' || value === null) return false;
  return !KINDS_WITH_JSON.has(typeTagOf(value)) && Object.keys(value).length === 0;
}

function notJson(where: string, value: unknown, name: string): TypeError {
  const location = name === '' ? '' : ` in the member ${found(name)}`;
  return new TypeError(`${where}: expected a JSON-serializable value, found ${found(value)}${location}`);
}
