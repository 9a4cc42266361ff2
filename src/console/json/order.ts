// The order of JSON scalars as text, with numbers compared by all their digits.
import { compareKeys } from '../data/key-order.ts';

export type JsonKind = 'null' | 'boolean' | 'number' | 'string' | 'nested';

const KINDS: readonly JsonKind[] = ['null', 'boolean', 'number', 'string', 'nested'];

/** `text` is valid JSON without spaces in front. */
export function jsonKindOf(text: string): JsonKind {
  const first = text[0];
  if (first === '"') return 'string';
  if (first === '{' || first === '[') return 'nested';
  if (first === 'n') return 'null';
  return first === 't' || first === 'f' ? 'boolean' : 'number';
}

/** As a query sorts: null, false, true, numbers, strings, and then objects and arrays, which tie. */
export function compareJson(a: string, b: string): number {
  const kind = jsonKindOf(a);
  if (kind !== jsonKindOf(b)) return KINDS.indexOf(kind) - KINDS.indexOf(jsonKindOf(b));
  if (kind === 'number') return compareNumbers(a, b);
  if (kind === 'string') return compareKeys(JSON.parse(a) as string, JSON.parse(b) as string);
  return kind === 'boolean' ? compareKeys(a, b) : 0;
}

function compareNumbers(a: string, b: string): number {
  // Rounding keeps the order, so only numbers with the same double need their digits.
  if (Number(a) !== Number(b)) return Number(a) < Number(b) ? -1 : 1;
  const [x, y] = [decimalOf(a), decimalOf(b)];
  if (x.sign !== y.sign || x.sign === 0) return x.sign - y.sign;
  return x.sign * (x.magnitude - y.magnitude || compareKeys(x.digits, y.digits));
}

/** The number is `sign * 0.digits * 10 ** magnitude`. */
function decimalOf(text: string): { sign: number; digits: string; magnitude: number } {
  const [, minus, whole = '', fraction = '', exponent = '0'] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(text)!;
  const all = whole + fraction;
  const first = all.search(/[1-9]/);
  if (first === -1) return { sign: 0, digits: '', magnitude: 0 };
  let end = all.length;
  while (all[end - 1] === '0') end--;
  const magnitude = whole.length - first + Number(exponent);
  return { sign: minus === '' ? 1 : -1, digits: all.slice(first, end), magnitude };
}

/** Whether JavaScript would read each number of this JSON, and write it again, without rounding. */
export function survivesDoubles(text: string): boolean {
  const tokens = text.match(/"[^"\\]*(?:\\[^][^"\\]*)*"|-?\d[\d.eE+-]*/g) ?? [];
  return tokens.every(
    (token) => token[0] === '"' || (Number.isFinite(Number(token)) && compareNumbers(token, `${Number(token)}`) === 0),
  );
}
