import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { transform } from 'esbuild';
import { CairnClient, type Page, type RangeItem } from '../../src/client/index.js';
import { encodeAfter } from '../../src/encoding/codec/range-cursor.js';
import { GuardedNode } from '../server/node/guarded-node.js';
import { WatchedNode } from '../server/node/watched-node.js';
import { read } from './pages.js';

const node = await WatchedNode.shared();
const guarded = await GuardedNode.guard(node);
const PREFIXES = ['product:', 'session:', 'calls:', 'email:', 'user:', 'player:', 'event:', 'job:'];
const token = await guarded.addUser('app', {
  allow: PREFIXES.map((prefix) => ({ prefix, rights: ['read', 'write'] })),
});
const adminToken = await guarded.tokenOf('root');
let firstStart: Promise<unknown> | undefined;
const CODE = Array.from(read('docs/guides/recipes.md').matchAll(/```ts\n(.*?)```/gs), ([, block]) => block!).join('\n');

/** What the examples define. */
interface Recipes {
  products(url: URL): Promise<{ items: readonly RangeItem<number>[]; next: string | null; previous: string | null }>;
  logIn(user: string): Promise<string>;
  userOf(id: string): Promise<unknown>;
  isAllowed(user: string): Promise<boolean>;
  register(id: string, email: string): Promise<boolean>;
  addPoints(name: string, by: number): Promise<number>;
  topTen(): Promise<Page<RangeItem<unknown>>>;
  rankOf(score: number): Promise<number>;
  record(event: object): Promise<unknown>;
  latest(limit: number): Promise<Page<RangeItem<unknown>>>;
  enqueue(task: unknown): Promise<unknown>;
  work(run: (task: unknown) => Promise<void>): Promise<boolean>;
}

/** Runs the examples as a program with its own client and without `admin`. An administrator has run it once. */
async function start(t: TestContext, source = CODE): Promise<{ cairn: CairnClient; recipes: Recipes }> {
  const names = Array.from(source.matchAll(/^(?:async function|const) (\w+)/gm), ([, name]) => name);
  const { code } = await transform(`export default async (cairn) => {${source}; return {${names.join()}};}`, {
    loader: 'ts',
  });
  const program = (await import(`data:text/javascript,${encodeURIComponent(code)}`)) as {
    default: (cairn: CairnClient) => Promise<Recipes>;
  };
  await (firstStart ??= program.default(node.client(t, { token: adminToken })));
  const cairn = node.client(t, { strict: true, token });
  return { cairn, recipes: await program.default(cairn) };
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}

test('the links of the pages lead through all products, forwards and backwards', async (t) => {
  const { cairn, recipes } = await start(t);
  await cairn.batch(upTo(45).map((i) => ({ put: `product:${100 + i} &?é`, value: i })));
  const seen: number[] = [];
  for (let link: string | null = '/products'; link !== null;) {
    const { items, next } = await recipes.products(new URL(link, 'http://shop.example'));
    seen.push(...items.map(({ value }) => value));
    link = next;
  }
  assert.deepEqual(seen, upTo(45));
  const open = (link: string | null): ReturnType<Recipes['products']> =>
    recipes.products(new URL(link!, 'http://shop.example'));
  const first = await open('/products');
  const second = await open(first.next);
  const secondAgain = await open((await open(second.next)).previous);
  const firstAgain = await open(secondAgain.previous);
  assert.deepEqual([secondAgain.items, firstAgain.items, firstAgain.previous], [second.items, first.items, null]);
  const beyond = await open(`/products?after=${encodeAfter({ revision: 1, lastKey: Buffer.from('z') }, '')}`);
  assert.deepEqual([beyond.items, (await open(beyond.previous)).items.at(-1)!.value], [[], 44]);
  assert.deepEqual((await open('/products?from=z')).items, []);
});

test('using a session extends it, and an unknown session has no user', async (t) => {
  const { cairn, recipes } = await start(t);
  const id = await recipes.logIn('ann');
  await cairn.touch(`session:${id}`, { ttlSeconds: 600 });
  const before = (await cairn.get(`session:${id}`))!.expiresAt!;
  assert.deepEqual([await recipes.userOf(id), await recipes.userOf('none')], ['ann', undefined]);
  assert.ok((await cairn.get(`session:${id}`))!.expiresAt! > before);
});

test('the rate limit allows 100 of 120 concurrent calls, and its counter expires', async (t) => {
  const { cairn, recipes } = await start(t);
  const allowed = await Promise.all(upTo(120).map(() => recipes.isAllowed('ann')));
  assert.equal(allowed.filter(Boolean).length, 100);
  assert.ok((await cairn.get('calls:ann'))!.expiresAt);
});

test('only one of several users gets an e-mail address', async (t) => {
  const { cairn, recipes } = await start(t);
  const results = await Promise.all(['Ann', 'ann', 'ANN'].map((id) => recipes.register(id, `${id}@example.com`)));
  assert.deepEqual([results.filter(Boolean).length, (await cairn.count({ prefix: 'user:' })).count], [1, 1]);
});

test('the leaderboard has the ten highest scores, and the rank of a score', async (t) => {
  const { recipes } = await start(t);
  await Promise.all(upTo(24).map((i) => recipes.addPoints(`p${i % 12}`, i % 12)));
  assert.deepEqual(
    (await recipes.topTen()).items.map(({ value }) => value),
    upTo(10).map((i) => ({ score: 22 - 2 * i })),
  );
  assert.equal(await recipes.rankOf(18), 3);
});

test('the latest events come newest first', async (t) => {
  const { recipes } = await start(t, CODE.replace('new Date()', 'new Date(event.at)'));
  for (const at of [999, 1000, 5, 86_400_000]) await recipes.record({ at });
  assert.deepEqual(
    (await recipes.latest(3)).items.map(({ value }) => value),
    [{ at: 86_400_000 }, { at: 1000 }, { at: 999 }],
  );
});

/** Four workers empty a queue. Checks that each job runs once. */
async function conflictsPerJob(t: TestContext, source: string, jobs: number): Promise<number> {
  const workers = await Promise.all(upTo(4).map(() => start(t, source)));
  await Promise.all(upTo(jobs).map((i) => workers[0]!.recipes.enqueue(i)));
  const done: number[] = [];
  let claims = 0;
  await Promise.all(
    workers.map(async ({ recipes }) => {
      while (await recipes.work(async (task) => void done.push(task as number))) claims++;
    }),
  );
  assert.deepEqual(
    done.sort((a, b) => a - b),
    upTo(jobs),
  );
  return (claims - jobs) / jobs;
}

test('four workers run each job once, with few conflicts', async (t) => {
  const [spread, oldest] = [
    await conflictsPerJob(t, CODE, 200),
    await conflictsPerJob(t, CODE.replace('limit: 32', 'limit: 1'), 50),
  ];
  t.diagnostic(`conflicts for each job: ${spread}, and ${oldest} if all workers take the oldest job`);
  assert.ok(spread < 0.3, `${spread} conflicts for each job`);
});

test('the job of a crashed worker is due again in a minute', async (t) => {
  const { recipes } = await start(t);
  await recipes.enqueue('crash');
  await assert.rejects(
    recipes.work(() => Promise.reject(new Error('crashed'))),
    /crashed/,
  );
  assert.equal(await recipes.work(async () => assert.fail('the job is claimed')), false);
  const later = await start(t, CODE.replace('$lte: Date.now()', '$lte: Date.now() + 60_000'));
  assert.equal(await later.recipes.work(async (task) => assert.equal(task, 'crash')), true);
});

test('the guide to the client lists every method', () => {
  const table = /### Methods\n(.*?)\n###/s.exec(read('docs/guides/client.md'))![1]!;
  const listed = Array.from(table.matchAll(/`(\w+)`/g), ([, name]) => name!).filter((name) => name !== 'null');
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(CairnClient.prototype));
  assert.deepEqual(new Set([...listed, 'constructor']), new Set(methods));
});
