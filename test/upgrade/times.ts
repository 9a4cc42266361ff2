// Release 0.12.0 orders times as text, also in the rows of its indexes. From cluster version 22 on, they are ordered as
// instants, and each cluster converts its indexes. No query may fail or lose a key at any stage of that upgrade.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import type { QueryPageJson } from '../../sim/checkers/queries/request-json.ts';
import type { IndexJson } from '../../src/base/query-json.ts';
import { runCli } from '../cli/run-cli.ts';
import { TIMEOUT_MS, until } from '../integration/data-directory.ts';
import { startReceiver } from '../platform/sinks/receiver.ts';
import { TODAY, type Build } from './builds.ts';
import { nodesOf, type Nodes } from './nodes.ts';

/** The project compiles without Temporal's types. */
declare const Temporal: { Instant: { compare(a: string, b: string): number } };

const NAMES = ['n1', 'n2', 'n3'];
const PREFIX = 'event:';
const INDEXES = { at: ['at'], kind: ['kind', 'at'], seen: ['seen[]'], stop: ['stops.0.at'], size: ['parts.size[]'] };
const PAGE_ITEMS = 11;
const TEN = '2027-01-09T10:00:00Z';
const TEN_IN_TOKYO = '2027-01-09T19:00:00+09:00';
const TIMES = [
  TEN,
  TEN_IN_TOKYO,
  '2027-01-09T10:00:00.000Z',
  '2027-01-09T10:00:00.5Z',
  '2027-01-09T10:00:00.25Z',
  '2027-01-09T10:00:00.000000001Z',
  '2027-01-09T09:59:59.999999Z',
  '2027-01-09T10:00:00.123456+00:00',
  '2027-01-09 11:00:00+00:00',
  '2027-01-09t09:00:00z',
  '2027-01-09T18:00:00+09:00',
  '2027-01-10T01:30:00.75+09:00',
  '2027-01-09T07:00:00-03:30',
  '2027-01-08T23:00:00-12:00',
  '2027-01-09T00:30:00+05:45',
  '2027-01-08T12:00:00.000Z',
  '2027-01-10T12:00:00.000Z',
];
/** The first two are above 1 and below 2. Only the conversion writes the marker row by which an index finds the array. */
const SIZES = [1.5, [0, 3], 5, [3, 4]] as const;

interface Event {
  readonly key: string;
  readonly kind: number;
  readonly at: string;
  readonly seen: readonly string[];
  readonly stops: readonly [{ readonly at: string }];
  readonly parts: readonly [{ readonly size: (typeof SIZES)[number] }];
}

type Order = (a: string, b: string) => number;
type Page = QueryPageJson<{ readonly key: string }>;

const byText: Order = (a, b) => (a < b ? -1 : a > b ? 1 : 0);
const byInstant: Order = (a, b) => Temporal.Instant.compare(a, b);

interface Question {
  readonly query: { readonly index: keyof typeof INDEXES; readonly filter?: object; readonly sort: readonly [string] };
  readonly matches: (event: Event, order: Order) => boolean;
}

const ALL: Question = { query: { index: 'at', sort: ['at'] }, matches: () => true };
/** The release answers these too. */
const OLD_QUESTIONS: readonly Question[] = [
  ALL,
  {
    query: { index: 'kind', filter: { kind: 1, at: { $gte: TEN } }, sort: ['-at'] },
    matches: ({ kind, at }, order) => kind === 1 && order(at, TEN) >= 0,
  },
  {
    query: { index: 'at', filter: { at: { $gte: '2027-01-09', $lt: '2027-01-10' } }, sort: ['-at'] },
    matches: ({ at }) => at.startsWith('2027-01-09'),
  },
  {
    query: { index: 'seen', filter: { seen: TEN_IN_TOKYO }, sort: ['at'] },
    matches: ({ seen }) => seen.includes(TEN_IN_TOKYO),
  },
];
const BY_POSITION: Question = {
  query: { index: 'stop', filter: { 'stops.0.at': { $lt: TEN } }, sort: ['at'] },
  matches: ({ stops }, order) => order(stops[0].at, TEN) < 0,
};
const WITH_OFFSET: Question = {
  query: { index: 'at', filter: { at: { $gt: TEN_IN_TOKYO } }, sort: ['at'] },
  matches: ({ at }, order) => order(at, TEN_IN_TOKYO) > 0,
};
const BY_ELEMENT: Question = {
  query: { index: 'size', filter: { parts: { $elemMatch: { size: { $gt: 1, $lt: 2 } } } }, sort: ['at'] },
  matches: ({ parts }) => SIZES.indexOf(parts[0].size) < 2,
};

function eventOf(i: number): Event {
  const timeAt = (step: number): string => TIMES[(i * step) % TIMES.length]!;
  const times = { at: timeAt(1), seen: [timeAt(2), timeAt(3)], stops: [{ at: timeAt(5) }] } as const;
  return { key: PREFIX + i, kind: i % 3, ...times, parts: [{ size: SIZES[i % SIZES.length]! }] };
}

function expectedKeys(events: readonly Event[], { query, matches }: Question, order: Order): string[] {
  const found = events.filter((event) => matches(event, order));
  const keys = found.sort((a, b) => order(a.at, b.at) || byText(a.key, b.key)).map(({ key }) => key);
  return query.sort[0].startsWith('-') ? keys.reverse() : keys;
}

export async function convertIndexesOfTimes(t: TestContext, old: Build): Promise<void> {
  const [nodes, standby] = [await nodesOf(t, NAMES), await nodesOf(t, ['n1'])];
  const sink = { type: 'webhook', url: (await startReceiver(t)).url };
  nodes.flags = ['--feed-allow', sink.url];
  standby.flags = ['--standby', 'second', '--mirror-from', NAMES.map((name) => nodes.endpointOf(name)).join()];
  await nodes.start(old, NAMES);
  const first = Array.from({ length: 3 * TIMES.length }, (_, i) => eventOf(i));
  await nodes.client(old).batch(first.map((value) => ({ put: value.key, value })));
  for (const [name, fields] of Object.entries(INDEXES))
    await nodes.ask('http', 'PUT', `/indexes/${name}`, { body: { prefix: PREFIX, fields } });
  await standby.start(old, ['n1']);
  await Promise.all([untilReady(nodes), untilReady(standby)]);
  const snapshot = await pageOf(nodes, 'n1', ALL.query);

  let events = first;
  let nextId = first.length;
  const addEvent = async (node: string): Promise<void> => {
    const value = eventOf(nextId++);
    await nodes.ask('http', 'PUT', `/kv/${value.key}`, { body: { value }, node });
    events = [...events, value];
  };
  const check = async (cluster: Nodes, questions: readonly Question[], order: Order): Promise<void> => {
    for (const question of questions) {
      for (const query of [question.query, { ...question.query, index: false }]) {
        const found = await keysOf(cluster, cluster.names, query);
        assert.deepEqual(found, expectedKeys(events, question, order), JSON.stringify(query));
      }
    }
  };

  await t.test('pages from nodes of both builds have each key once, in the order of the text', async () => {
    for (const name of NAMES) {
      await restartAsToday(nodes, name);
      await addEvent(name);
      await check(nodes, OLD_QUESTIONS, byText);
    }
  });

  await t.test(
    'before the version is raised, a delete spares each value that does not match by its instant',
    async () => {
      const matches = (order: Order): Event[] => events.filter(({ kind, at }) => kind === 2 && order(at, TEN) < 0);
      const deleted = new Set(matches(byText)).intersection(new Set(matches(byInstant)));
      assert.ok(deleted.size > 0 && deleted.size < matches(byText).length);
      await nodes.client(TODAY).deleteMany({ prefix: PREFIX, filter: { kind: 2, at: { $lt: TEN } } });
      events = events.filter((event) => !deleted.has(event));
      await check(nodes, [ALL, BY_POSITION], byText);
    },
  );

  const container = { stops: [{ at: TEN }] };
  const newCalls = [
    ['http', 'POST', '/query', { prefix: PREFIX, ...WITH_OFFSET.query }],
    ['http', 'POST', '/query', { prefix: PREFIX, filter: container }],
    ['management', 'PUT', '/feeds/new', { prefix: 'other:', filter: container, sink }],
  ] as const;
  await t.test('bounds with an offset and container operands are refused with the remedy', async () => {
    for (const [port, method, path, request] of newCalls) {
      const { status, body } = await nodes.call(port, method, path, { body: request });
      assert.equal(status, 501, JSON.stringify([request, body]));
      assert.match(JSON.stringify(body), /cairn cluster upgrade/);
    }
  });

  await t.test('no query that names an index fails during the conversion, although a node is killed', async () => {
    const [killed, ...others] = NAMES as [string, ...string[]];
    let isConverted = false;
    const keepAsking = async (): Promise<void> => {
      while (!isConverted) {
        await addEvent(others[0]!);
        const askOnce = async (question: Question): Promise<void> => {
          const found = await keysOf(nodes, others, question.query);
          const fits = (order: Order): boolean => isDeepStrictEqual(found, expectedKeys(events, question, order));
          assert.ok(fits(byText) || fits(byInstant), JSON.stringify([question.query, found]));
        };
        await Promise.all([...OLD_QUESTIONS, BY_POSITION].map(askOnce));
      }
    };
    const convert = async (): Promise<void> => {
      await raiseVersion(nodes);
      // The steps of a conversion are a second apart, so it cannot have ended yet.
      assert.deepEqual(await statesOf(nodes, others[0]!), new Set(['converting']));
      await nodes.stop('SIGKILL', [killed]);
      await untilConverted(nodes);
      await nodes.start(TODAY, [killed]);
    };
    const convertStandby = async (): Promise<void> => {
      await restartAsToday(standby, 'n1');
      await raiseVersion(standby);
      await untilConverted(standby);
    };
    const parts = [keepAsking(), convert().finally(() => (isConverted = true)), convertStandby()];
    // No part may start a node after the test has failed.
    await Promise.allSettled(parts);
    await Promise.all(parts);
  });

  await t.test('a snapshot cursor of the release continues with its index and its order', async () => {
    const rest = await keysOf(nodes, NAMES, ALL.query, snapshot.cursor);
    assert.deepEqual([...snapshot.items.map(({ key }) => key), ...rest], expectedKeys(first, ALL, byText));
  });

  await t.test('indexes and scans have the order of Temporal, also on the standby', async () => {
    for (const [port, method, path, body] of newCalls)
      assert.ok((await nodes.call(port, method, path, { body })).status < 300, JSON.stringify(body));
    await addEvent('n1');
    await until('the standby has all keys', async () => {
      return (await keysOf(standby, ['n1'], ALL.query)).length === events.length;
    });
    const questions = [...OLD_QUESTIONS, BY_POSITION, WITH_OFFSET, BY_ELEMENT];
    await Promise.all([nodes, standby].map((cluster) => check(cluster, questions, byInstant)));
  });
}

/** The call is not repeated, so that every failure shows. */
function pageOf(nodes: Nodes, node: string, query: object, cursor?: string): Promise<Page> {
  const body = { ...query, prefix: PREFIX, limit: PAGE_ITEMS, keysOnly: true, cursor };
  return nodes.ask('http', 'POST', '/query', { body, node, isSentOnce: true });
}

/** The named nodes take turns in answering the pages. */
async function keysOf(nodes: Nodes, names: readonly string[], query: object, cursor?: string): Promise<string[]> {
  const keys: string[] = [];
  for (let turn = 0; turn === 0 || cursor !== undefined; turn++) {
    const page = await pageOf(nodes, names[turn % names.length]!, query, cursor);
    keys.push(...page.items.map(({ key }) => key));
    cursor = page.cursor;
  }
  return keys;
}

async function restartAsToday(nodes: Nodes, name: string): Promise<void> {
  await nodes.stop('SIGTERM', [name]);
  await nodes.start(TODAY, [name]);
}

/** The command runs in this process, because starting another process can take longer than the conversion. */
async function cairn(nodes: Nodes, node: string, port: 'http' | 'management', words: string): Promise<string> {
  const connection = [`--${port}=${nodes.addressOf(node, port)}`, `--timeout-ms=${TIMEOUT_MS}`];
  const { code, out, err } = await runCli([...words.split(' '), ...connection]);
  assert.equal(code, 0, err);
  return out;
}

async function raiseVersion(nodes: Nodes): Promise<void> {
  await cairn(nodes, nodes.names[0]!, 'management', 'cluster upgrade --yes');
}

/** The column STATE of `cairn index list`. */
async function statesOf(nodes: Nodes, node: string): Promise<Set<string>> {
  const [, ...rows] = (await cairn(nodes, node, 'http', 'index list')).trim().split('\n');
  assert.equal(rows.length, Object.keys(INDEXES).length);
  return new Set(rows.map((row) => row.trim().split(/ +/).at(-2)!));
}

function untilConverted(nodes: Nodes): Promise<void> {
  return until('all indexes are converted', async () =>
    isDeepStrictEqual(await statesOf(nodes, nodes.names[0]!), new Set(['ready'])),
  );
}

function untilReady(nodes: Nodes): Promise<void> {
  return until('all indexes are ready', async () => {
    const { items } = await nodes.ask<{ items: IndexJson[] }>('http', 'GET', '/indexes');
    return items.filter(({ state }) => state === 'ready').length === Object.keys(INDEXES).length;
  });
}
