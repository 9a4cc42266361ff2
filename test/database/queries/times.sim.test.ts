// Compares random paged queries over times with Temporal, which shares no code with Cairn's parser.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimRandom } from '../../../sim/ports/sim-random.ts';
import { createIndexes, fill, ROOMY, valuesOf } from './planner/indexed-world.ts';
import { aggregate, keysOf, query, QueryWorld } from './query-world.ts';

interface Instant {
  readonly epochNanoseconds: bigint;
  toString(options: { timeZone?: string; fractionalSecondDigits?: number | 'auto' }): string;
}
const { Instant } = Reflect.get(globalThis, 'Temporal') as {
  Instant: { from(text: string): Instant; fromEpochNanoseconds(nanoseconds: bigint): Instant };
};

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 2);
const ZONES = ['+00:00', '+09:00', '+09:00', '-03:30', '+23:59', '-23:59'];
/** The ends of a year, of a leap February and of an ordinary day. */
const CENTRES = ['2027-01-01T00:00:00Z', '2028-03-01T00:00:00Z', '2027-01-09T10:00:00Z'];
const STEPS_NS = [1n, 1000n, 1_000_000n, 500_000_000n, 1_000_000_000n, 3_600_000_000_000n, 32_400_000_000_000n];
/** Ends the bounds in UTC that are not in RFC 3339. */
const FOREIGN_ZONE = /(?:\+00|\+0000|\[UTC\])$/;
const HOLDS = {
  $gt: (order: number) => order > 0,
  $gte: (order: number) => order >= 0,
  $lt: (order: number) => order < 0,
  $lte: (order: number) => order <= 0,
};
const INDEXES = { at: ['at'], kind: ['kind', 'at'], both: ['at', 'end'], tags: ['tags[]', 'at'] };

type Event = { key: string; kind: number; at: string; end: string; tags: number[] };
type Condition = readonly [path: 'at' | 'end', operator: keyof typeof HOLDS | '$eq' | '$regex', operand: string];

const compare = <T>(a: T, b: T): number => (a < b ? -1 : a > b ? 1 : 0);
const byInstant = (a: string, b: string) => compare(Instant.from(a).epochNanoseconds, Instant.from(b).epochNanoseconds);

function holds(event: Event, [path, operator, operand]: Condition): boolean {
  if (operator === '$eq') return event[path] === operand;
  if (operator === '$regex') return new RegExp(operand).test(event[path]);
  if (FOREIGN_ZONE.test(operand)) return HOLDS[operator](byInstant(event[path], operand));
  const hasZone = /(?:z|[-+]\d\d:\d\d)$/i.test(operand);
  return HOLDS[operator]((hasZone ? byInstant : compare)(event[path], operand));
}

class Cases {
  readonly #random: SimRandom;
  readonly #centre: bigint;

  constructor(seed: number) {
    this.#random = new SimRandom(seed);
    this.#centre = Instant.from(CENTRES[seed % CENTRES.length]!).epochNanoseconds;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!;
  }

  time(): string {
    const instant = Instant.fromEpochNanoseconds(
      this.#centre + this.pick(STEPS_NS) * BigInt(this.#random.below(5) - 2),
    );
    const zone = this.pick([{}, { timeZone: this.pick(ZONES) }]);
    const text = instant.toString({ ...zone, fractionalSecondDigits: this.pick(['auto', 'auto', 3, 6, 9]) });
    return this.pick([text, text, text, text.replace('T', ' '), text.toLowerCase()]);
  }

  foreignBound(): string {
    const utc = Instant.from(this.time()).toString({}).slice(0, -1);
    return this.pick([`${utc}+0000`, `${utc.replace('T', ' ')}+00`, `${utc}+00:00[UTC]`, `${utc.slice(0, 16)}Z`]);
  }

  /** The beginning of a time, or a text that no time begins with. */
  localBound(): string {
    const start = this.time()
      .replace(/(?:z|[-+]\d\d:\d\d)$/i, '')
      .slice(0, this.pick([1, 4, 6, 7, 9, 10, 10, 13, 15, 16, 19, 19, 21]));
    return start + this.pick(['', '', '', '', '~', '!', '9']);
  }

  conditions(events: readonly Event[]): Condition[] {
    const one = (path: 'at' | 'end'): Condition => {
      if (this.#random.below(8) === 0) return [path, '$eq', this.pick(events)[path]];
      if (this.#random.below(7) === 0) {
        const prefix = this.pick([this.localBound(), this.pick(events)[path].slice(0, this.#random.below(30) + 1)]);
        return [path, '$regex', `^${RegExp.escape(prefix)}`];
      }
      return [
        path,
        this.pick(['$gt', '$gte', '$lt', '$lte'] as const),
        this.pick([this.time(), this.time(), this.localBound(), this.localBound(), this.foreignBound()]),
      ];
    };
    return [one('at'), ...this.pick([[], [one('at')], [one('at')], [one('end')]])];
  }
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
  test(`filters, sorts, cursors, indexes and aggregates order times as Temporal does: seed ${seed}`, async () => {
    const tuning = { ...ROOMY.tuning, queries: { stepKeys: 7 } };
    const world = await QueryWorld.start(1 + (seed % 2), { replicationFactor: 1, ...ROOMY, tuning });
    const cases = new Cases(seed);
    const eventOf = (key: string): Event => {
      return { key, kind: cases.pick([1, 2, 3]), at: cases.time(), end: cases.time(), tags: cases.pick([[1], [1, 2]]) };
    };
    const store = (events: Event[]) =>
      fill(
        world,
        events.map((event) => [event.key, JSON.stringify(event)]),
        20,
      );
    const events = Array.from({ length: 120 }, (_, i) => eventOf(`e:${100 + i}`));
    await store(events.map(({ key }) => eventOf(key)).slice(80));
    await store(events.slice(0, 80));
    await createIndexes(
      world,
      Object.fromEntries(Object.entries(INDEXES).map(([name, fields]) => [name, { prefix: 'e:', fields }])),
    );
    await world.run(Promise.all(world.nodes.map(({ engine }) => engine.flush())));
    await store(events.slice(80));

    for (let round = 0; round < 150; round++) {
      const index = cases.pick([false, undefined, ...Object.keys(INDEXES), ...Object.keys(INDEXES)] as const);
      const conditions = cases.conditions(events);
      const kinds = cases.pick([[1], [2, 3]]);
      const others =
        index === 'kind' ? [{ kind: { $in: kinds } }] : index === 'tags' ? [{ tags: { $in: [1, 2] } }] : [];
      const negated = cases.pick([-1, 1]);
      const tests = conditions.map(([path, op, operand], i) => ({
        [path]: i === negated ? { $not: { [op]: operand } } : { [op]: operand },
      }));
      const filter = { $and: [...tests, ...others] };
      const sort = cases.pick([[], ['at'], ['-at'], ['at', 'end'], ['-at', '-end'], ['end']]);
      const sign = sort[0]?.startsWith('-') ? -1 : 1;
      const paths = sort.map((path) => path.replace('-', '') as 'at' | 'end');
      const matches = events
        .filter(
          (event) =>
            conditions.every((each, i) => holds(event, each) !== (i === negated)) &&
            (index !== 'kind' || kinds.includes(event.kind)),
        )
        .sort(
          (a, b) => sign * (paths.map((path) => byInstant(a[path], b[path])).find(Boolean) ?? compare(a.key, b.key)),
        );
      const selection = { prefix: 'e:', filter, ...(index !== undefined && { index }) };
      const json = JSON.stringify({ ...selection, sort, limit: cases.pick([7, 30, 200]), keysOnly: true });
      const keys = (await world.pages(json)).flatMap(keysOf);
      assert.deepEqual(
        sort.length > 0 ? keys : keys.toSorted(),
        matches.map(({ key }) => key),
        json,
      );

      const { groups } = await world.run(aggregate(world.service, { ...selection, compute: { last: { $max: 'at' } } }));
      const last =
        matches
          .map(({ at }) => at)
          .sort((a, b) => byInstant(a, b) || compare(a, b))
          .at(-1) ?? null;
      assert.deepEqual(groups, [{ by: [], count: matches.length, values: { last } }], json);
    }
  });
}

test('a bound that ends within the month or the day keeps the first times that begin with it', async () => {
  const world = await QueryWorld.start(1, ROOMY);
  await world.fill([['e:1', '{"at":"2027-10-10T03:30:00+09:00"}']]);
  await createIndexes(world, { at: { prefix: 'e:', fields: ['at'] } });
  for (const start of ['2027-1', '2027-10-1']) {
    for (const at of [{ $gte: start }, { $regex: `^${start}` }, { $lt: start }]) {
      const page = await world.run(query(world.service, { prefix: 'e:', filter: { at }, index: 'at' }));
      assert.deepEqual(keysOf(page), '$lt' in at ? [] : ['e:1'], JSON.stringify(at));
    }
  }
});

test('a range of times examines few more keys than it finds, whatever the spelling of the values and of the bounds', async () => {
  const world = await QueryWorld.start(1, ROOMY);
  const start = Instant.from('2027-01-08T00:00:00Z').epochNanoseconds;
  const timeOf = (n: number, zone?: string) =>
    Instant.fromEpochNanoseconds(start + BigInt(n) * 120_000_000_000n).toString(zone ? { timeZone: zone } : {});
  const spellings = {
    utc: (n: number) => timeOf(n),
    tokyo: (n: number) => timeOf(n, '+09:00'),
    python: (n: number) => timeOf(n, '+00:00').replace('T', ' '),
    mixed: (n: number) => timeOf(n, ['+09:00', '-05:00', undefined][n % 3]),
  };
  for (const [name, spell] of Object.entries(spellings)) {
    const prefix = `${name}:`;
    await fill(
      world,
      valuesOf(2000, (n) => ({ at: spell(n) }), prefix),
    );
    await createIndexes(world, { [name]: { prefix, fields: ['at'] } });
    for (const length of [16, Infinity]) {
      const [from, to] = [spell(999).slice(0, length), spell(1014).slice(0, length)];
      for (const [at, sort] of [
        [{ $gte: from, $lt: to }, []],
        [{ $gte: from }, ['at']],
        [{ $lt: to }, ['-at']],
      ] as const) {
        const { items, plan } = await world.run(query(world.service, { prefix, filter: { at }, sort, limit: 15 }));
        const text = `${name} ${JSON.stringify([at, plan])}`;
        assert.deepEqual([items.length, plan.index], [15, name], text);
        // The rows of each spelling are read separately, and a few rows are stepped over before each seek.
        const most = name === 'utc' || length === Infinity ? (name === 'mixed' ? 30 : 15) : name === 'mixed' ? 70 : 25;
        assert.ok(plan.examined! <= most, text);
      }
    }
  }
});
