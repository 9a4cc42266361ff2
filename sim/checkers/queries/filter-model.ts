// Filters and the order of `sort`, written to be obviously right: values become trees, and numbers
// big integers. It shares no code with src/encoding/json/filter/. Filters must be valid.

interface Decimal {
  /** The number is `units` times ten to the power of `exponent`. `units` does not end in 0. */
  readonly units: bigint;
  readonly exponent: bigint;
}

type Value = { readonly text: string } & (
  | { readonly type: 'null' | 'false' | 'true' }
  | { readonly type: 'number'; readonly number: Decimal }
  | { readonly type: 'string'; readonly string: string; readonly order?: TimeOrder }
  | { readonly type: 'array'; readonly items: readonly Value[] }
  | { readonly type: 'object'; readonly members: ReadonlyMap<string | number, Value>; readonly list: readonly Member[] }
);
type Member = readonly [name: string, value: Value];

/** Until the indexes of release 0.12.0 are converted, a query orders times as text, and all arrays tie in its sort. */
export type TimeOrder = 'text' | 'instants';

const NULL: Value = { type: 'null', text: 'null' };
const RANKS = { null: 0, false: 1, true: 2, number: 3, string: 4, array: 5, object: 5 };

/** Whether a value matches. Both are JSON texts; the filter may be an object too. */
export function modelMatches(filter: string | object, value: string, order: TimeOrder = 'instants'): boolean {
  return matches(parse(typeof filter === 'string' ? filter : JSON.stringify(filter), order), parse(value));
}

/** Compares two JSON texts as `sort` does, or only their first `length` bytes or digits. */
export function modelCompare(a: string, b: string, length = Infinity): number {
  return compare(ordered(parse(a)), ordered(parse(b)), length);
}

/** Compares times like other strings. */
export function modelCompareText(a: string, b: string): number {
  return compare(parse(a), parse(b), Infinity);
}

/** The JSON text by which a value sorts. */
export function modelSortValue(
  value: string,
  path: string,
  isDescending: boolean,
  order: TimeOrder = 'instants',
): string {
  const { values, isMissing, hasArray } = modelValues(value, path);
  if (order === 'text' && hasArray) return '[]';
  const hasNull = isMissing || hasGap(parse(value), stepsOf(path));
  const sorted = [...values, ...(hasNull ? ['null'] : [])].sort((a, b) => modelCompare(a, b));
  return sorted.at(isDescending ? -1 : 0) ?? 'null';
}

/** The JSON texts at a path. An array at its end counts as its elements. */
export function modelValues(value: string, path: string): { values: string[]; isMissing: boolean; hasArray: boolean } {
  const root = parse(value);
  const steps = stepsOf(path);
  const ends = follow(root, steps);
  const isArray = (found: Value | undefined): boolean => found?.type === 'array';
  return {
    values: ends.flatMap((end) => (end === undefined ? [] : elementsOrSelf(end))).map(({ text }) => text),
    isMissing: ends.includes(undefined),
    hasArray:
      ends.some(isArray) ||
      steps.some((step, i) => follow(root, steps.slice(0, i)).some((found) => passesThrough(found, step))),
  };
}

function parse(text: string, order: TimeOrder = 'instants'): Value {
  const tokens = [...text.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{}]|[^\s[\]{},:]+/gs)];
  let next = 0;
  const value = (): Value => {
    const { 0: token, index } = tokens[next++]!;
    if (token === 'null' || token === 'false' || token === 'true') return { type: token, text: token };
    if (token.startsWith('"')) return { type: 'string', string: JSON.parse(token) as string, order, text: token };
    if (token !== '[' && token !== '{') return { type: 'number', number: decimal(token), text: token };
    const items: Value[] = [];
    while (tokens[next]![0] !== ']' && tokens[next]![0] !== '}') items.push(value());
    const whole = text.slice(index, tokens[next++]!.index + 1);
    if (token === '[') return { type: 'array', items, text: whole };
    const list: Member[] = [];
    for (let i = 0; i < items.length; i += 2) list.push([JSON.parse(items[i]!.text) as string, items[i + 1]!]);
    return { type: 'object', members: new Map(list), list, text: whole };
  };
  return value();
}

function decimal(text: string): Decimal {
  const [, whole, fraction = '', power = '0'] = /^(-?\d+)(?:\.(\d+))?(?:e(.*))?$/i.exec(text)!;
  let units = BigInt(whole! + fraction);
  let exponent = BigInt(power) - BigInt(fraction.length);
  for (; units !== 0n && units % 10n === 0n; exponent++) units /= 10n;
  return { units, exponent };
}

function stepsOf(path: string): (string | number)[] {
  if (path === '') return [];
  if (path.startsWith('$')) {
    const steps = path.match(/\[.*?\]|\.[^.[]+/g)!;
    return steps.map((step) => (step.startsWith('.') ? step.slice(1) : (JSON.parse(step) as [string | number])[0]));
  }
  if (!path.startsWith('/')) return path.split('.');
  const steps = path.slice(1).split('/');
  return steps.map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'));
}

/** What the steps lead to, with undefined for each place where a member is missing. */
function follow(value: Value | undefined, steps: readonly (string | number)[]): (Value | undefined)[] {
  if (steps.length === 0) return [value];
  if (value?.type === 'object') return follow(value.members.get(steps[0]!), steps.slice(1));
  if (value?.type !== 'array') return [undefined];
  const step = steps[0]!;
  if (!passesThrough(value, step)) return follow(value.items[Number(step)], steps.slice(1));
  return value.items.flatMap((item, position) => [
    ...(item.type === 'object' ? follow(item, steps) : []),
    ...(String(position) === step && !hasMember(item, step) ? follow(item, steps.slice(1)) : []),
  ]);
}

/** Whether the steps end at an empty array, or apply a name to an array that is empty or has more than objects. */
function hasGap(root: Value, steps: readonly (string | number)[]): boolean {
  const arraysAfter = (count: number): (readonly Value[])[] =>
    follow(root, steps.slice(0, count)).flatMap((found) => (found?.type === 'array' ? [found.items] : []));
  const isEmpty = (items: readonly Value[]): boolean => items.length === 0;
  const hasOthers = (items: readonly Value[]): boolean => isEmpty(items) || items.some(({ type }) => type !== 'object');
  return (
    arraysAfter(steps.length).some(isEmpty) ||
    steps.some((step, i) => !/^(?:0|[1-9]\d{0,9})$/.test(String(step)) && arraysAfter(i).some(hasOthers))
  );
}

/** Whether the step enters the objects of an array. A name of digits does so only if an object has that member. */
function passesThrough(value: Value | undefined, step: string | number): boolean {
  if (value?.type !== 'array' || typeof step === 'number') return false;
  return !/^(?:0|[1-9]\d{0,9})$/.test(step) || value.items.some((item) => hasMember(item, step));
}

function hasMember(value: Value, name: string): boolean {
  return value.type === 'object' && value.members.has(name);
}

function elementsOrSelf(value: Value): readonly Value[] {
  return value.type === 'array' ? value.items : [value];
}

function membersOf(value: Value): [string, Value][] {
  return value.type === 'object' ? Array.from(value.members, ([name, member]) => [String(name), member]) : [];
}

/** An array that `isElement` has positions, but other names do not pass through it. */
function matches(filter: Value, value: Value, isElement = false): boolean {
  return membersOf(filter).every(([name, operand]) => {
    if (name === '$and') return elementsOrSelf(operand).every((part) => matches(part, value, isElement));
    if (name === '$or') return elementsOrSelf(operand).some((part) => matches(part, value, isElement));
    const steps = stepsOf(name);
    const isHidden = isElement && value.type === 'array' && !/^(?:0|[1-9]\d{0,9})$/.test(String(steps[0]));
    const ends = follow(isHidden ? parse('{}') : value, steps);
    const values = ends.flatMap((end) => elementsOrSelf(end ?? NULL));
    return /^\$\w/.test(membersOf(operand)[0]?.[0] ?? '')
      ? allHold(operand, ends, values)
      : holds('$eq', operand, ends, values);
  });
}

function allHold(operators: Value, ends: readonly (Value | undefined)[], values: readonly Value[]): boolean {
  return membersOf(operators).every(([operator, operand]) => holds(operator, operand, ends, values));
}

/** `ends` is what the path leads to. In `values`, arrays are their elements and missing is null. */
function holds(
  operator: string,
  operand: Value,
  ends: readonly (Value | undefined)[],
  values: readonly Value[],
): boolean {
  // A bound that is not a time is compared with the text of a time.
  const placed = (value: Value): Value => (ordered(operand) === operand ? value : ordered(value));
  const orders = (): number[] =>
    values
      .filter(({ type }) => type === operand.type)
      .map((value) => compare(placed(value), placed(operand), Infinity));
  const isFound = (item: Value): boolean => holds('$eq', item, ends, values);
  const arrays = ends.flatMap((end) => (end?.type === 'array' ? [end.items] : []));
  const list = elementsOrSelf(operand);
  switch (operator) {
    case '$eq':
      return [...values, ...ends].some((value) => value !== undefined && isEqual(value, operand));
    case '$ne':
      return !isFound(operand);
    case '$gt':
      return orders().some((order) => order > 0);
    case '$gte':
      return orders().some((order) => order >= 0);
    case '$lt':
      return orders().some((order) => order < 0);
    case '$lte':
      return orders().some((order) => order <= 0);
    case '$in':
      return list.some(isFound);
    case '$nin':
      return !list.some(isFound);
    case '$all':
      return list.length > 0 && list.every(isFound);
    case '$size':
      return arrays.some((items) => items.length === Number(operand.text));
    case '$exists':
      return ends.some((end) => end !== undefined) === (operand.type === 'true');
    case '$regex':
      return values.some((value) => value.type === 'string' && regExpOf(operand).test(value.string));
    case '$not':
      return !allHold(operand, ends, values);
    case '$elemMatch':
      return arrays.some((items) => items.some((item) => elementMatches(operand, item)));
    default:
      throw new Error(`the model has no operator ${operator}`);
  }
}

function regExpOf(operand: Value): RegExp {
  const source = JSON.parse(operand.text) as string;
  return source.startsWith('(?i)') ? new RegExp(source.slice(4), 'iu') : new RegExp(source, 'u');
}

function elementMatches(operand: Value, element: Value): boolean {
  const first = membersOf(operand)[0]?.[0] ?? '';
  if (/^\$\w/.test(first) && first !== '$and' && first !== '$or') return allHold(operand, [element], [element]);
  return (element.type === 'object' || element.type === 'array') && matches(operand, element, true);
}

function isEqual(a: Value, b: Value): boolean {
  if (a.type === 'array' && b.type === 'array')
    return a.items.length === b.items.length && a.items.every((item, i) => isEqual(item, b.items[i]!));
  if (a.type !== 'object' || b.type !== 'object') return a.type === b.type && compare(a, b, Infinity) === 0;
  const isSameMember = ([name, value]: Member, other: Member | undefined): boolean =>
    other?.[0] === name && isEqual(value, other[1]);
  const byName = (list: readonly Member[]): Member[] => list.toSorted(([x], [y]) => (x < y ? -1 : x > y ? 1 : 0));
  const others = byName(b.list);
  return a.list.length === others.length && byName(a.list).every((member, i) => isSameMember(member, others[i]));
}

const TIME =
  /^(\d{4}-\d\d-\d\d)[Tt ]((?:[01]\d|2[0-3]):[0-5]\d):([0-5]\d|60)(?:\.(\d+))?([Zz]|[-+](?:[01]\d|2[0-3]):[0-5]\d)$/;

/** Returns a string that is in the order of a time's instant, and any other value as it is. */
function ordered(value: Value): Value {
  const mayBeTime = value.type === 'string' && value.order !== 'text' && value.string.length <= 64;
  const parts = mayBeTime ? TIME.exec(value.string) : null;
  if (parts === null) return value;
  const [, date, minute, second, fraction = '', zone] = parts;
  if (new Date(date!).toJSON()?.startsWith(date!) !== true) return value;
  const utc = new Date(`${date}T${minute}${zone!.toUpperCase()}`).toISOString().slice(0, -7);
  const more = fraction.slice(3).replace(/0+$/, '');
  const start = utc.replace('+010000', ':000').replace('-000001', '/999');
  const string = `${start}${second}.${fraction.padEnd(3, '0').slice(0, 3)}Z${more && `\u{10ffff}${more}`}`;
  return { type: 'string', string, text: value.text };
}

function compare(a: Value, b: Value, length: number): number {
  if (a.type === 'number' && b.type === 'number') return compareNumbers(a.number, b.number, length);
  if (a.type === 'string' && b.type === 'string') return Buffer.compare(utf8(a.string, length), utf8(b.string, length));
  return Math.sign(RANKS[a.type] - RANKS[b.type]);
}

function compareNumbers(a: Decimal, b: Decimal, length: number): number {
  const order = <T>(x: T, y: T): number => (x < y ? -1 : x > y ? 1 : 0);
  const sign = order(a.units, 0n);
  if (sign === 0 || sign !== order(b.units, 0n)) return order(sign, order(b.units, 0n));
  // Of two negative numbers, the one with the larger amount is the smaller.
  const [first, second] = sign > 0 ? [a, b] : [b, a];
  const [x, y] = [String(first.units).replace('-', ''), String(second.units).replace('-', '')];
  const byMagnitude = order(first.exponent + BigInt(x.length), second.exponent + BigInt(y.length));
  return byMagnitude || order(x.slice(0, length), y.slice(0, length));
}

/** A lone surrogate gets the three bytes of its number. */
function utf8(text: string, length: number): Buffer {
  const characters = Array.from(text, (character) => {
    if (character.isWellFormed()) return Buffer.from(character);
    const unit = character.charCodeAt(0);
    return Buffer.of(0xed, 0x80 | ((unit >> 6) & 0x3f), 0x80 | (unit & 0x3f));
  });
  return Buffer.concat(characters).subarray(0, length);
}
