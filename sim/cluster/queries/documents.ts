// The documents of a run and the questions about them. Members have few different values, so that
// most filters match some documents, and many documents tie in a sort.

import type { Prng } from '../../prng.ts';
import type {
  ComputeJson,
  Filter,
  FilterOperand,
  FilterOperators,
  GroupByJson,
  IndexDefinitionJson,
} from '../../../src/base/query-json.ts';
import type { SelectionJson } from '../../checkers/queries/request-json.ts';
import type { Question } from '../../checkers/queries/answers.ts';

export const DOCUMENTS = 'doc:';
/** The keys of all other clients sort at or after this key. */
export const BEHIND_DOCUMENTS = 'doc;';
/** The keys of the last prefix share a partition. */
const KEY_PREFIXES = ['doc:a:', 'doc:a:', 'doc:b:', 'doc:a:{7}:'];
/** With '' the keys of the other clients are indexed and queried too. */
const PREFIXES = [DOCUMENTS, DOCUMENTS, DOCUMENTS, 'doc:a:', 'doc:a:', 'doc:b:', 'doc:a:{7}:', ''];
/** A key of more than 1,024 bytes is irregular, and so is a value with more than 100 rows. */
const LONG_KEY_TAIL = '-'.repeat(1030);
const MANY_TAGS = JSON.stringify(['x', ...Array.from({ length: 101 }, (_, i) => i)]);
/** Index rows have only the first 256 bytes, so these texts tie there. */
const LONG_TEXTS = ['a', 'b'].map((end) => 'z'.repeat(260) + end);
/** The order of these texts differs from that of their instants. Five of them are 10:00 in UTC. */
const TIMES = [
  '2027-01-09T10:00:00Z',
  '2027-01-09T10:00:00.000Z',
  '2027-01-09T10:00:00.5Z',
  '2027-01-09T10:00:00.25Z',
  '2027-01-09T10:00:00.250001Z',
  '2027-01-09T09:59:59.999Z',
  '2027-01-09 10:00:00+00:00',
  '2027-01-09 11:00:00.5Z',
  '2027-01-09T19:00:00+09:00',
  '2027-01-10T03:30:00.5+09:00',
  '2027-01-08T23:00:00-11:00',
];
/** These are no times, so they are compared with the stored text. */
const WITHOUT_ZONE = ['2027-01-09', '2027-01-10', '2027-01-09T10:00:00', '2027-01-09T10:00:00.3', '2027-01-09 10:30'];
/** A text index on the elements of this path lacks some of them (src/database/index-catalog/conversion.ts). */
const NUMERAL_BEFORE_ARRAY = 'items.0.sizes';

/** What filters compare each path with. */
const OPERANDS: Readonly<Record<string, readonly FilterOperand[]>> = {
  status: ['open', 'open', 'paid', 'paid', 'void', null, true, 1, LONG_TEXTS[0]!],
  total: [-1, 0, 1, 1.5, 2, 3, 4, 5, '3', null],
  tags: ['x', 'y', 'z', 1, null],
  '$.tags[0]': ['x', 'y', 'z', 1, null],
  'address.city': ['Oslo', 'Rome', 'Århus', null],
  address: ['Oslo', null],
  at: [...TIMES, ...WITHOUT_ZONE, null],
  'items.sku': ['p', 'q', 'r', null],
  'items.0.sku': ['p', 'q', 'r', null],
  [NUMERAL_BEFORE_ARRAY]: [1, 2, 3, null],
};
/** The objects and arrays that only an equality may have. */
const CONTAINERS: Readonly<Record<string, readonly object[]>> = {
  status: [{}, []],
  tags: [['x'], ['x', 'y'], ['y', 'x'], [], { a: 1 }],
  address: [{ city: 'Oslo' }, { city: 'Rome' }, {}, [{ city: 'Oslo' }, { city: 'Rome' }]],
  [NUMERAL_BEFORE_ARRAY]: [[1, 2], [3]],
};
/** Patterns with and without a prefix that an index can use. The key of a time need not begin like its text. */
const PATTERNS: Readonly<Record<string, readonly string[]>> = {
  status: ['^op', '^pa.*d', '^voids?', '^o|d', `^${LONG_TEXTS[0]}`],
  'address.city': ['^Os', '^År', '(?i)^rome'],
  at: ['^2027-01-09', '^2027-01-1', '^2027-01-08T', '^2027-01-09 ', '^2027-01-09T10:00:00Z'],
};
const LETTER_PATTERNS = ['^p', '^q$', '^x', '^yy?'];
const CONTAINER_SHARE = 0.15;
const PATHS = [...Object.keys(OPERANDS), 'at', 'at'];

/** The JSON texts of each member: typical values, and unusual values. */
const MEMBERS: Readonly<Record<string, readonly [readonly string[], readonly string[]]>> = {
  status: [
    ['"open"', '"paid"', '"void"'],
    ['null', 'true', '1', '"op\\u0065n"', '{}', '[]', '["open","paid"]', ...LONG_TEXTS.map((text) => `"${text}"`)],
  ],
  total: [
    ['0', '1', '2', '3', '4', '5'],
    ['-1', '1.5', '1.0', '30e-1', '"3"', 'null', '[1,4]', '[2]'],
  ],
  tags: [
    ['["x"]', '["x","y"]', '["y","z"]', '["z","x","y"]'],
    ['[]', '"x"', '["x","x"]', '[1,1.0,null]', '[["x"],"y"]', '[{"a":1}]', MANY_TAGS],
  ],
  address: [
    ['{"city":"Oslo"}', '{"city":"Rome"}', '{"city":"Århus"}'],
    ['{}', '"Oslo"', '{"city":["Oslo","Rome"]}', '[{"city":"Oslo"},{"city":"Rome"}]', '[{"city":"Rome"},{}]', '[1]'],
  ],
  at: [
    TIMES.map((time) => `"${time}"`),
    [
      ...[...WITHOUT_ZONE, '2027-02-30T10:00:00Z', '2027-01-09t10:00:00z', null, 1].map((each) => JSON.stringify(each)),
      '"2027-01-09T19:00:00\\u002b09:00"',
      ...[0, 2, 7].map((first) => JSON.stringify(TIMES.slice(first, first + 3))),
    ],
  ],
  items: [
    ['[{"sku":"p","sizes":[1,2]}]', '[{"sku":"q","sizes":[3]},{"sku":"p"}]', '[{"sku":"r"},{"sku":"q","sizes":[1]}]'],
    [
      '[]',
      '["p"]',
      '[[],{"sku":"q"}]',
      '{"0":{"sku":"q","sizes":2}}',
      '[{"0":{"sku":"r"},"sku":"p"}]',
      '[{"sku":["r","p"]},{}]',
    ],
  ],
};
const NO_OBJECTS = ['"open"', '3', 'null', '[]', '[{"status":"open","total":2}]'];
const MISSING_SHARE = 0.15;
const ODD_SHARE = 0.15;

const FIELDS_WITH_TIMES = [['at'], ['at'], ['at[]'], ['status', 'at'], ['at', 'total'], ['tags[]', 'at']];
const FIELDS = [
  ...FIELDS_WITH_TIMES,
  ['items.0.sku'],
  ['items.0.sku', 'at'],
  ['items.sku[]'],
  ['items.sku[]', 'total'],
  [`${NUMERAL_BEFORE_ARRAY}[]`],
  ['status'],
  ['total'],
  ['tags[]'],
  ['tags'],
  ['$.tags[0]', 'total'],
  ['address.city'],
  ['address.city[]', 'status'],
  ['status', 'total'],
  ['tags[]', 'total'],
  ['status', 'tags[]'],
  ['/address/city', 'status', 'total'],
];
const GROUPS: readonly GroupByJson[] = [...PATHS, { path: 'status', chars: 1 }, { path: 'total', step: 2 }];
const COMPUTED: readonly ComputeJson[] = [
  { $sum: 'total' },
  { $avg: 'total' },
  { $min: 'status' },
  { $max: 'total' },
  { $min: 'at' },
  { $max: 'at' },
  { $quantile: 'total', q: 0.5 },
];

export function documentKeys(count: number, hasLongKey: boolean): string[] {
  const keys = Array.from({ length: count }, (_, i) => `${KEY_PREFIXES[i % KEY_PREFIXES.length]}${i}`);
  return hasLongKey ? [...keys, `doc:a:${LONG_KEY_TAIL}1`, `doc:a:${LONG_KEY_TAIL}2`] : keys;
}

export function anyDocument(prng: Prng): string {
  if (prng.chance(0.03)) return prng.pick(NO_OBJECTS);
  const names = Object.keys(MEMBERS).filter(() => !prng.chance(MISSING_SHARE));
  return `{${names.map((name) => anyMember(prng, name)).join(',')}}`;
}

/** Changes or removes one member, or one that no index has. */
export function anyMergePatch(prng: Prng): string {
  const name = prng.pick([...Object.keys(MEMBERS), 'note']);
  if (name === 'note') return `{"note":${prng.below(100)}}`;
  return prng.chance(0.15) ? `{"${name}":null}` : `{${anyMember(prng, name)}}`;
}

function anyMember(prng: Prng, name: string): string {
  const [usual, odd] = MEMBERS[name]!;
  return `"${name}":${prng.pick(prng.chance(ODD_SHARE) ? odd : usual)}`;
}

export function anyDefinition(prng: Prng): IndexDefinitionJson {
  return { prefix: prng.pick(PREFIXES), fields: prng.pick(FIELDS) };
}

export function anyDefinitionWithTimes(prng: Prng): IndexDefinitionJson {
  return { prefix: DOCUMENTS, fields: prng.pick(FIELDS_WITH_TIMES) };
}

/** A question that the index fits in most cases, or any question. Each of `others` adds a branch to an `$or`. */
export function anyQuestion(
  prng: Prng,
  index: IndexDefinitionJson | null,
  others: readonly IndexDefinitionJson[] = [],
): Question {
  const { sort, ...selection } = index === null ? anySelection(prng) : unionFor(prng, index, others);
  if (prng.chance(0.3)) {
    const groupBy = Array.from({ length: prng.below(3) }, () => prng.pick(GROUPS));
    // A result at a grouped path is refused if a value has an array there.
    const grouped = groupBy.map((each) => (typeof each === 'string' ? each : each.path));
    const results = COMPUTED.filter(
      (each) => prng.chance(0.4) && !grouped.some((path) => Object.values(each).includes(path)),
    );
    const compute = Object.fromEntries(results.map((each, i) => [`c${i}`, each]));
    return { kind: 'aggregate', request: { ...selection, groupBy, compute } };
  }
  const page = { limit: prng.pick([1, 2, 5, 100]), ...(prng.chance(0.2) && { keysOnly: true }) };
  return { kind: 'query', request: { ...selection, ...page, ...(sort.length > 0 && { sort }) } };
}

type Selection = SelectionJson & { readonly sort: readonly string[] };

function anySelection(prng: Prng): Selection {
  const filter = prng.chance(0.2) ? { $or: [anyFilter(prng), anyFilter(prng)] } : anyFilter(prng);
  return { prefix: prng.pick(PREFIXES), filter, sort: anySort(prng) };
}

function unionFor(prng: Prng, index: IndexDefinitionJson, others: readonly IndexDefinitionJson[]): Selection {
  const first = selectionFor(prng, index);
  if (others.length === 0) return first;
  const branches = [first, ...others.map((other) => selectionFor(prng, other))];
  const prefix = branches.map((branch) => branch.prefix).reduce((a, b) => (b.startsWith(a) ? b : a));
  const outside = prng.chance(0.3) ? anyFilter(prng) : {};
  return { prefix, filter: { ...outside, $or: branches.map(({ filter = {} }) => filter) }, sort: first.sort };
}

/** Fixes the first fields, and has a range or an order on the next ones. */
function selectionFor(prng: Prng, { prefix, fields }: IndexDefinitionJson): Selection {
  const paths = fields.map((field) => field.replace('[]', '').replace(/^\//, '').replace('/', '.'));
  const conditionOn = (field: number, operators: FilterOperators): Filter => {
    const path = paths[field]!;
    if (!fields[field]!.endsWith('[]') || prng.chance(0.5)) return { [path]: operators };
    if (path === 'items.sku') return { items: { $elemMatch: { sku: operators } } };
    return path === 'address.city'
      ? { address: { $elemMatch: { city: operators } } }
      : { [path]: { $elemMatch: operators } };
  };
  const fixed = prng.between(0, paths.length);
  const conditions = paths.slice(0, fixed).map((path, field) => conditionOn(field, anyEquality(prng, path)));
  const next = paths[fixed];
  if (next !== undefined && (fields[0] === `${next}[]` || prng.chance(0.6)))
    conditions.push(
      conditionOn(fixed, prng.pick([anyRange, anyRange, anyRange, anyPattern, anyExclusion])(prng, next)),
    );
  if (prng.chance(0.3)) conditions.push(anyFilter(prng));
  const sign = prng.pick(['', '-']);
  return {
    prefix: prng.pick([prefix, prng.pick(PREFIXES.filter((each) => each.startsWith(prefix)))]),
    filter: conditions.length === 0 ? {} : { $and: conditions },
    sort: prng.chance(0.5) ? paths.slice(fixed).map((path) => sign + path) : anySort(prng),
  };
}

function anySort(prng: Prng): string[] {
  const paths = new Set(Array.from({ length: prng.below(3) }, () => prng.pick(PATHS)));
  return [...paths].map((path) => prng.pick(['', '-']) + path);
}

function anyFilter(prng: Prng): Filter {
  const paths = Array.from({ length: prng.between(1, 2) }, () => prng.pick(PATHS));
  return Object.fromEntries(paths.map((path) => [path, prng.pick([anyEquality, anyRange, anyOther])(prng, path)]));
}

function anyOperand(prng: Prng, path: string): FilterOperand | object {
  return prng.pick<FilterOperand | object>((prng.chance(CONTAINER_SHARE) && CONTAINERS[path]) || OPERANDS[path]!);
}

function anyEquality(prng: Prng, path: string): FilterOperators {
  const operand = (): FilterOperand | object => anyOperand(prng, path);
  if (prng.chance(0.5)) return { $eq: operand() };
  return prng.chance(0.8) ? { $in: [operand(), operand(), operand()] } : { $all: [operand(), operand()] };
}

function anyRange(prng: Prng, path: string): FilterOperators {
  const ordered = OPERANDS[path]!.filter((each) => typeof each === 'number' || typeof each === 'string');
  const above = { [prng.pick(['$gt', '$gte'])]: prng.pick(ordered) };
  const below = { [prng.pick(['$lt', '$lte'])]: prng.pick(ordered) };
  return prng.pick([above, below, { ...above, ...below }]);
}

function anyPattern(prng: Prng, path: string): FilterOperators {
  return { $regex: prng.pick(PATTERNS[path] ?? LETTER_PATTERNS) };
}

function anyExclusion(prng: Prng, path: string): FilterOperators {
  return prng.chance(0.5)
    ? { $ne: anyOperand(prng, path) }
    : { $nin: [anyOperand(prng, path), anyOperand(prng, path)] };
}

function anyOther(prng: Prng, path: string): FilterOperators {
  return prng.pick<FilterOperators>([
    anyExclusion(prng, path),
    anyPattern(prng, path),
    { $exists: prng.chance(0.5) },
    { $size: 2 },
    { $regex: '^[oOx]' },
    { $not: anyRange(prng, path) },
    { $elemMatch: anyRange(prng, path) },
  ]);
}
