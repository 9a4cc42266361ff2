import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import type { IndexDefinitionJson } from '../../../../src/base/query-json.ts';
import { parseAggregate } from '../../../../src/encoding/json/query/parse-request.ts';
import { ALL_VALUES } from '../../../encoding/json/filter/random-json.ts';
import { SimRandom } from '../../../../sim/ports/sim-random.ts';
import { keysOf, query, QueryWorld, type Page } from '../query-world.ts';
import { ElementCases } from './element-cases.ts';
import { createIndexes, fill, ROOMY } from './indexed-world.ts';

const FIELDS = ['a', 'b', 'c.d', 't', '$.t[1]'];
const LONG = 'k'.repeat(1030);
const LONG_TEXTS = ['', 'a', 'b'].map((end) => `"${'a'.repeat(256)}${end}"`);

/** An order key loses the spelling of these values, or some of their content. */
const RESPELLED = [
  ...['-0', '-0.0', '100', '1e2', '0.05', '5E-2', '-12.5', '-125e-1', '1234567890123456789', '1e29', '1e31', '-1e-130'],
  ...['""', '"\\u0061"', '"\\""', '"\\n"', '"\\/"', '"\\ud83d"', '"\\ud83d\\ude00"', '"😀"', '"한"'],
  ...['T10:00:00Z', 'T10:00:00.000Z', 'T10:00:00.0001z', 'T23:00:00-11:00', ' 10:00:00Z', 'T10:00:00', ''].map(
    (time) => `"2027-01-09${time}"`,
  ),
];

/** Values, indexes and queries from so few scalars that they often meet. */
class Cases {
  readonly #random: SimRandom;
  readonly #scalars: readonly string[];

  constructor(seed: number, more: readonly string[] = []) {
    this.#random = new SimRandom(seed);
    const odd = Array.from({ length: 3 }, () =>
      this.pick(ALL_VALUES.slice(3, -2).filter((text) => !/^-?10?e\d{3}/.test(text))),
    );
    this.#scalars = ['null', 'true', '1', '1.0', '2', '"a"', ...LONG_TEXTS, ...odd, ...more];
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!;
  }

  key(i: number): string {
    return `${this.pick(['p:a:', 'p:a:', 'p:a:', 'p:b:', 'q:'])}${this.#random.below(15) === 0 ? LONG : ''}${i}`;
  }

  value(): string {
    const member = (name: string, value: string): string[] =>
      this.#random.below(8) === 0 ? [] : [`"${name}":${value}`];
    const inner = (): string => `{${member('d', this.#field(20)).join()}}`;
    const c = this.#random.below(15) === 0 ? `[${inner()},${inner()}]` : inner();
    return `{${[member('a', this.#field(20)), member('b', this.#field(20)), member('c', c), member('t', this.#field(1.3))].flat().join()}}`;
  }

  index(): IndexDefinitionJson {
    const fields = this.#some(FIELDS, this.pick([1, 2, 2, 3]));
    const array = this.pick(['t', 't', 't', 'c.d', '']);
    return {
      prefix: this.pick(['', 'p:', 'p:a:']),
      fields: fields.map((field) => (field === array ? `${field}[]` : field)),
    };
  }

  /** The members of a request that the index often fits. */
  selection({ fields }: IndexDefinitionJson): string {
    const paths = new Set([
      ...fields.filter(() => this.#random.below(4) > 0),
      ...this.#some(FIELDS, this.pick([0, 0, 1])),
    ]);
    const filter = [...paths].map((field) => `{"${field.replace('[]', '')}":${this.#condition(field.endsWith('[]'))}}`);
    return `"prefix":"${this.pick(['p:a:', 'p:a:', 'p:a:', 'p:', `p:a:${LONG}`])}","filter":${filter.length > 0 ? `{"$and":[${filter.join()}]}` : '{}'}`;
  }

  /** An `$or` with a branch for each index, and sometimes a condition outside. */
  union(indexes: readonly IndexDefinitionJson[]): string {
    const conditionOn = (field: string): string =>
      `"${field.replace('[]', '')}":${this.#condition(field.endsWith('[]'))}`;
    const branches = indexes.map(({ fields }) => fields.filter((field, i) => i === 0 || field.endsWith('[]')));
    const or = `"$or":[${branches.map((fields) => `{${fields.map(conditionOn).join()}}`).join()}]`;
    return `"prefix":"p:a:","filter":{${[...this.#some(FIELDS, this.pick([0, 0, 1])).map(conditionOn), or].join()}}`;
  }

  /** An aggregate whose paths are all fields of the index. */
  aggregate({ fields }: IndexDefinitionJson): string {
    const paths = fields
      .filter((field) => !field.endsWith('[]') || this.#random.below(4) === 0)
      .map((field) => field.replace('[]', ''));
    const cuts = [{}, {}, { chars: this.pick([1, 10, 19, 20]) }, { step: this.pick([0.1, 7]) }];
    const groupBy = this.#some(paths, this.#random.below(paths.length + 1));
    const results = paths
      .filter((path) => !groupBy.includes(path) && this.#random.below(3) > 0)
      .flatMap((path) => [{ $sum: path }, { $avg: path }, { $min: path }, { $max: path }, { $quantile: path, q: 0.5 }]);
    const filter = fields
      .filter((field) => field.endsWith('[]') || this.#random.below(3) === 0)
      .map((field) => `"${field.replace('[]', '')}":${this.#condition(field.endsWith('[]'))}`);
    return [
      `"prefix":"${this.pick(['p:', 'p:a:'])}","filter":{${filter.join()}}`,
      `"groupBy":${JSON.stringify(groupBy.map((path) => ({ path, ...this.pick(cuts) })))}`,
      `"compute":${JSON.stringify(Object.fromEntries(results.map((result, i) => [`r${i}`, result])))}`,
    ].join();
  }

  sort({ fields }: IndexDefinitionJson): string[] {
    const own = fields.map((field) => field.replace('[]', ''));
    const paths = this.pick([[], own, own.slice(1), own.slice(0, 1), own.slice(-1), this.#some(FIELDS, 2)]);
    const sign = this.pick(['', '-']);
    return paths.map((path) => (this.#random.below(6) === 0 ? this.pick(['', '-']) : sign) + path);
  }

  #field(oneArrayIn: number): string {
    if (this.#random.below(10 * oneArrayIn) >= 10)
      return this.#random.below(30) === 0 ? '{}' : this.pick(this.#scalars);
    if (this.#random.below(20) === 0) return `[1,${Array.from({ length: 101 }, (_, i) => i).join()}]`;
    return this.#list(this.pick([0, 1, 2, 3, 5]));
  }

  #condition(isArray: boolean): string {
    const bound = (): string => this.pick(this.#scalars.slice(2));
    const many = Array.from({ length: 17 }, (_, i) => i + 3).join();
    const equalities = [
      this.pick(this.#scalars),
      `{"$in":${this.#list(this.pick([0, 3, 6, 9]))}}`,
      `{"$in":[${many},${this.#list(6).slice(1)}}`,
      `{"$all":${this.#list(this.pick([1, 2]))}}`,
    ];
    const others = [
      ...['$gt', '$gte', '$lt', '$lte'].map((operator) => `{"${operator}":${bound()}}`),
      `{"${this.pick(['$gt', '$gte'])}":${bound()},"${this.pick(['$lt', '$lte'])}":${bound()}}`,
      `{"$in":${this.#list(6)},"$gte":${bound()}}`,
      this.pick(['{"$exists":false}', '{"$ne":1}']),
    ];
    return this.pick(isArray ? equalities : [...equalities, ...others]);
  }

  #list(length: number): string {
    return `[${Array.from({ length }, () => this.pick(this.#scalars)).join()}]`;
  }

  #some<T>(items: readonly T[], count: number): T[] {
    const left = [...items];
    return Array.from({ length: count }, () => left.splice(this.#random.below(left.length), 1)[0]!);
  }
}

interface Trial {
  readonly world: QueryWorld;
  readonly cases: Omit<Cases, 'aggregate'>;
  readonly definitions: Record<string, IndexDefinitionJson>;
  /** The fields and the selection of each query that an index has answered with some keys. */
  readonly served: string[];
}

/** Half of the rows come from builds and lie in tables. The others come from writes. */
async function trial(cases: Trial['cases'], nodes: number): Promise<Trial> {
  const world = await QueryWorld.start(nodes, {
    replicationFactor: 1,
    ...ROOMY,
    tuning: { ...ROOMY.tuning, queries: { stepKeys: 3 }, planner: { minRowsOfPartition: nodes > 1 ? 0 : Infinity } },
    blockCacheSizeBytes: nodes > 1 ? 16 << 10 : 1 << 20,
  });
  const keys = Array.from({ length: 90 }, (_, i) => cases.key(i));
  await fill(
    world,
    keys.slice(0, 60).map((key) => [key, cases.value()]),
    10,
  );
  const definitions = Object.fromEntries(Array.from({ length: 8 }, (_, i) => [`i${i}`, cases.index()]));
  await createIndexes(world, definitions);
  await world.run(Promise.all(world.nodes.map(({ engine }) => engine.flush())));
  await fill(
    world,
    keys.slice(45).map((key) => [key, cases.value()]),
    3,
  );
  return { world, cases, definitions, served: [] };
}

/** Compares a query and an aggregate by an index with a scan. Returns how many keys the index has found. */
async function compare({ world, cases, definitions, served }: Trial, isUnion = false): Promise<number> {
  const name = cases.pick(Object.keys(definitions));
  const anyIndex = (): IndexDefinitionJson => cases.pick(Object.values(definitions));
  const selection = isUnion
    ? cases.union([definitions[name]!, anyIndex(), anyIndex()])
    : cases.selection(definitions[name]!);
  const sort = cases.sort(definitions[name]!);
  const json = (index: string, limit: number): string =>
    `{${selection},"sort":${JSON.stringify(sort)},"keysOnly":true,"limit":${limit}${index}}`;
  const text = `${JSON.stringify(definitions[name])} ${json('', 0)}`;
  const limit = cases.pick([2, 5, 100]);
  let pages: Page[];
  try {
    pages = await world.pages(json(`,"index":${isUnion ? 'true' : `"${name}"`}`, limit));
  } catch (error) {
    if (error instanceof CairnError && error.code === 'index_refused') return 0;
    throw error;
  }
  const keys = pages.flatMap(keysOf);
  const expected = keysOf(await world.run(query(world.service, json(',"index":false', 100))));
  assert.deepEqual(sort.length > 0 ? keys : keys.toSorted(), expected, text);
  assert.ok(
    pages.slice(0, -1).every(({ items }) => items.length === limit),
    text,
  );
  if (pages.length > 1) {
    // A scan, and the plan of the planner's choice, go on in the order of the index.
    const rest = `{"cursor":"${pages[0]!.cursor}",${json(cases.pick([',"index":false', '']), 100).slice(1)}`;
    assert.deepEqual(keysOf(await world.run(query(world.service, rest))), keys.slice(limit), text);
  }
  const groups = async (index: string): Promise<unknown> => {
    const request = parseAggregate(Buffer.from(`{${selection},"groupBy":["b"]${index}}`));
    const answer = await world.run(world.service.query(request, {}));
    return (JSON.parse(Buffer.from(answer).toString()) as { groups: unknown }).groups;
  };
  if (sort.length === 0) assert.deepEqual(await groups(',"index":true'), await groups(',"index":false'), text);
  if (keys.length > 0) served.push(`${definitions[name]!.fields.join()} ${selection}`);
  return isUnion && pages[0]!.plan.indexes === undefined ? 0 : keys.length;
}

/** Compares an aggregate of an index's fields with a scan. Returns how many of its matches had no look-up. */
async function compareAggregate({ world, definitions }: Trial, cases: Cases, lookups: () => number): Promise<number> {
  const name = cases.pick(Object.keys(definitions));
  const members = cases.aggregate(definitions[name]!);
  const answerBy = (index: string): Promise<string> =>
    world.run(world.service.query(parseAggregate(Buffer.from(`{${members},"index":${index}}`)), {})).then(
      (answer) => Buffer.from(answer).toString(),
      (error: CairnError) => error.code,
    );
  const before = lookups();
  const answer = await answerBy(`"${name}"`);
  const looked = lookups() - before;
  if (answer === 'index_refused') return 0;
  // JSON.parse would hide the spelling of numbers.
  const groupsOf = (text: string): string => /"groups":\[.*\]/s.exec(text)?.[0] ?? text;
  assert.equal(groupsOf(answer), groupsOf(await answerBy('false')), `${JSON.stringify(definitions[name])} ${members}`);
  return Math.max(0, Number(/"examined":(\d+)/.exec(answer)?.[1] ?? 0) - looked);
}

/** Returns a function that counts the values which reads of an index have looked up. */
function watchLookups(t: TestContext, { nodes }: QueryWorld): () => number {
  const spies = nodes.map(({ engine }) => t.mock.method(engine, 'lookupMany').mock);
  return () => spies.flatMap(({ calls }) => calls).reduce((sum, call) => sum + call.arguments[0].length, 0);
}

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);

for (const [seed, nodes, rounds] of [
  [FIRST_SEED, 1, 70],
  [FIRST_SEED + 1, 2, 12],
] as const) {
  test(`random indexes give the pages and groups of a scan: seed ${seed}, ${nodes} nodes`, async () => {
    const setting = await trial(new Cases(seed), nodes);
    let found = 0;
    for (let round = 0; round < rounds; round++) found += await compare(setting);
    assert.ok(found > rounds, `only ${found} keys were found`);
  });
}

for (const nodes of [1, 2]) {
  test(`random aggregates of index rows give the groups of a scan: ${nodes} nodes`, async (t) => {
    const cases = new Cases(FIRST_SEED + nodes, RESPELLED);
    const setting = await trial(cases, nodes);
    const lookups = watchLookups(t, setting.world);
    let unread = 0;
    for (let round = 0; round < 80 / nodes; round++) unread += await compareAggregate(setting, cases, lookups);
    assert.ok(unread > 20, `only ${unread} matches were counted by their rows`);
  });
}

test('random unions give the pages and groups of a scan across nodes (rule first-branch-offers)', async () => {
  const setting = await trial(new Cases(FIRST_SEED), 2);
  let found = 0;
  for (let round = 0; round < 10; round++) found += await compare(setting, true);
  assert.ok(found > 20, `only ${found} keys were found`);
});

const KINDS = {
  'a range of elements': /^t\[\] .*"t":\{"\$[gl]te?"/,
  'a range of one element': /^t\[\] .*"\$elemMatch":\{"\$gte?":[^}]*"\$lt/,
  'a range of a member': /^c\.d\[\] .*"\$elemMatch":\{"d":\{"\$gte?":[^}]*"\$lt/,
  'a range of a deeper member': /^c\.e\.f\[\] .*"\$elemMatch":\{"e\.f":\{"\$gte?":[^}]*"\$lt/,
  'an equality of a member': /^c\.[^ ]*\[\].*"\$elemMatch":\{"[d-f.]+":\{"\$(?:eq|in)"/,
  'a nested $elemMatch': /^c\.[^ ]*\[\].*"\$elemMatch".*"\$elemMatch"/,
  'a prefix': /^s .*"\^a/,
  'a prefix of times': /^s .*"\^2026/,
  'a prefix of elements that are times': /^(?:t|c\.d)\[\] .*"\^2026/,
  'an exclusion': /^s[ ,].*"s":\{"\$n(?:e|in)"/,
  'a negation': /^s[ ,].*"s":\{"\$not"/,
  'no condition on the elements': /^n,t\[\] (?!.*"t")/,
};

test('conditions on elements, patterns and exclusions give the pages and groups of a scan', async () => {
  const setting = await trial(new ElementCases(FIRST_SEED), 1);
  for (let round = 0; round < 700; round++) await compare(setting, round % 20 === 0);
  for (const [kind, pattern] of Object.entries(KINDS)) {
    assert.ok(
      setting.served.some((each) => pattern.test(each)),
      `no index has served ${kind}`,
    );
  }
});

test('other nodes read the condition on elements that the planner has chosen', async () => {
  const setting = await trial(new ElementCases(FIRST_SEED + 1), 2);
  for (let round = 0; round < 30; round++) await compare(setting, round % 5 === 0);
  assert.ok(setting.served.length > 10);
});
