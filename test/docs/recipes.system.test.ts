import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { CairnClient, type Page, type RangeItem } from '../../src/client/index.ts';
import { encodeAfter } from '../../src/encoding/codec/range-cursor.ts';
import { until } from '../integration/data-directory.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { read } from './pages.ts';

const node = await WatchedNode.shared();
await node.split(16);
const guarded = await GuardedNode.guard(node);
const PREFIXES =
  'product: session: calls: email: user: show: team: recent: room: file: player: bands: order: outbox: job:'.split(' ');
const token = await guarded.addUser('app', {
  allow: PREFIXES.map((prefix) => ({ prefix, rights: ['read', 'write'] })),
});
const adminToken = await guarded.tokenOf('root');
let firstStart: Promise<unknown> | undefined;
const NO_CURL = spawnSync('curl', ['--version']).status === 0 ? false : 'curl is not installed';
const PAGE = read('docs/guides/recipes.md');
const CODE = Array.from(PAGE.matchAll(/```ts\n(.*?)```/gs), ([, block]) => block!).join('\n');

/** What the examples define. */
interface Recipes {
  products(url: URL): Promise<{ items: readonly RangeItem<number>[]; next: string | null; previous: string | null }>;
  post(room: string, text: string): Promise<{ number: number }>;
  userOf(key: string): Promise<unknown>;
  isAllowed(user: string): Promise<boolean>;
  register(id: string, email: string): Promise<boolean>;
  changeAddress(id: string, email: string | null): Promise<boolean>;
  saveNote(id: string, name: string, text: string): Promise<{ succeeded: boolean }>;
  deleteUser(id: string): Promise<void>;
  book(key: string, guest: string): Promise<{ succeeded: boolean }>;
  addToSet(key: string, member: string): Promise<unknown>;
  removeFromSet(key: string, member: string): Promise<unknown>;
  rename(from: string, to: string): Promise<boolean>;
  rewrite(prefix: string, change: (value: number) => number): Promise<void>;
  addBandedPoints(name: string, by: number): Promise<void>;
  bandedRankOf(score: number): Promise<number>;
  placeOrder(id: string, order: object): Promise<unknown>;
  relay(send: (key: string, message: unknown) => Promise<void>): Promise<boolean>;
  addPoints(name: string, by: number): Promise<number>;
  topTen(): Promise<Page<RangeItem<unknown>>>;
  rankOf(score: number): Promise<number>;
  enqueue(task: unknown): Promise<unknown>;
  work(run: (task: unknown) => Promise<void>): Promise<boolean>;
  worker(run: (task: unknown) => Promise<void>): Promise<never>;
  wakeWorkers(): Promise<void>;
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
  await cairn.put('session:a', 'ann', { ttlSeconds: 600 });
  const before = (await cairn.get('session:a'))!.expiresAt!;
  assert.deepEqual([await recipes.userOf('session:a'), await recipes.userOf('session:none')], ['ann', undefined]);
  assert.ok((await cairn.get('session:a'))!.expiresAt! > before);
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

/** Programs with clients of their own, which do not take turns. Each call goes to the next program. */
async function programs(t: TestContext, source = CODE): Promise<{ cairn: CairnClient; any: () => Recipes }> {
  const all = await Promise.all(upTo(4).map(() => start(t, source)));
  let calls = 0;
  return { cairn: all[0]!.cairn, any: () => all[calls++ % all.length]!.recipes };
}

async function entriesOf(cairn: CairnClient, prefix: string): Promise<Record<string, unknown>> {
  const { items } = await cairn.rangePage({ prefix, limit: 1000 });
  return Object.fromEntries(items.map(({ key, value }) => [key, value]));
}

test('each address has one owner while users register, change and release addresses', async (t) => {
  const { cairn, any } = await programs(t);
  const registered = await Promise.all(upTo(12).map((i) => any().register(`u${i % 6}`, `u${i}@example.com`)));
  assert.equal(registered.filter(Boolean).length, 6);
  await cairn.patch('user:u0', { plan: 'paid' });
  await Promise.all(
    upTo(36).map((i) => any().changeAddress(`u${i % 6}`, i % 5 === 0 ? null : `U${i % 4}@example.com`)),
  );
  const users = Object.entries(await entriesOf(cairn, 'user:u')) as [string, { email?: string; plan?: string }][];
  const reserved = users.flatMap(([key, { email }]) => (email ? [[`email:${email.toLowerCase()}`, key.slice(5)]] : []));
  assert.deepEqual(Object.entries(await entriesOf(cairn, 'email:u')), reserved.sort());
  assert.deepEqual([users[0]![1].plan, await any().changeAddress('nobody', 'x@example.com')], ['paid', false]);
});

test('a deleted user leaves no key, although notes are saved meanwhile', async (t) => {
  const { cairn, any } = await programs(t);
  await Promise.all([any().register('gone', 'gone@example.com'), any().register('gone2', 'gone2@example.com')]);
  await cairn.batch(upTo(2000).map((i) => ({ put: `user:gone:old:${i}`, value: i })));
  const saving = upTo(3).map(async (writer) => {
    for (let i = 0; i < 20; i++) await any().saveNote('gone', `${writer}-${i}`, 'text');
  });
  await Promise.all([any().deleteUser('gone'), any().deleteUser('gone'), ...saving]);
  assert.equal((await any().saveNote('gone', 'late', 'text')).succeeded, false);
  const left = [await entriesOf(cairn, 'user:gone'), await entriesOf(cairn, 'email:gone')].flatMap(Object.keys);
  assert.deepEqual(left, ['user:gone2', 'email:gone2@example.com']);
});

test('5 of 20 concurrent guests get the 5 seats, and none gets two', async (t) => {
  const { cairn, any } = await programs(t);
  await cairn.put('show:1', { free: 5 });
  const results = await Promise.all(upTo(40).map((i) => any().book('show:1', `guest${i >> 1}`)));
  const { free, guests } = (await cairn.get<{ free: number; guests: string[] }>('show:1'))!.value;
  assert.deepEqual([results.filter(({ succeeded }) => succeeded).length, free, new Set(guests).size], [5, 0, 5]);
});

test('concurrent changes of a set lose nothing', async (t) => {
  const { cairn, any } = await programs(t);
  await Promise.all(upTo(40).map((i) => any().addToSet('team:a', `m${i % 10}`)));
  await Promise.all(upTo(8).map((i) => any().removeFromSet('team:a', `m${i}`)));
  assert.deepEqual((await cairn.get<{ members: string[] }>('team:a'))!.value.members.sort(), ['m8', 'm9']);
});

test('concurrent messages get numbers without gaps', async (t) => {
  const { cairn, any } = await programs(t);
  const posted = await Promise.all(upTo(40).map((i) => any().post('busy', `m${i}`)));
  const log = Object.values(await entriesOf(cairn, 'room:{busy}:message:'));
  assert.deepEqual(
    posted.map(({ number }) => log[number - 1]),
    upTo(40).map((i) => `m${i}`),
  );
});

test('a removal from a set that is gone does not create its key', async (t) => {
  const { cairn, recipes } = await start(t);
  await recipes.removeFromSet('team:gone', 'ann');
  assert.equal(await cairn.get('team:gone'), null);
});

/** The members of responses that the tests look at. */
interface Printed {
  readonly code?: string;
  readonly value?: unknown;
  readonly succeeded?: boolean;
  readonly results?: readonly { readonly value?: unknown }[];
  readonly items?: readonly { readonly key: string; readonly value: unknown }[];
}

/** The curl commands of a recipe, each as a function that runs it in a shell. */
function commandsOf(heading: string): (() => Promise<Printed>)[] {
  const block = new RegExp(`^## ${heading}\n.*?\`\`\`sh\n(.*?)\`\`\``, 'ms').exec(PAGE)![1]!;
  const curl = 'curl --disable --silent --show-error --oauth2-bearer "$TOKEN"';
  return block
    .split(/^curl/m)
    .slice(1)
    .map((words) => async () => {
      const line = curl + words.replace('localhost:8080', `127.0.0.1:${node.running.httpPort}`);
      const { stdout } = await promisify(execFile)('sh', ['-c', line], {
        env: { PATH: process.env['PATH'], TOKEN: token },
      });
      return JSON.parse(stdout) as Printed;
    });
}

test('curl adds a member to a set once, and a removal creates no set', { skip: NO_CURL }, async (t) => {
  const cairn = node.client(t, { token });
  const [add, remove] = commandsOf('A set');
  assert.equal((await remove!()).code, 'key_not_found');
  await Promise.all([add!(), add!()]);
  assert.deepEqual((await cairn.get('team:7'))!.value, { members: ['ann'] });
  await remove!();
  assert.deepEqual((await cairn.get('team:7'))!.value, { members: [] });
});

test('curl creates a list, and keeps its last 100 items', { skip: NO_CURL }, async (t) => {
  const cairn = node.client(t, { token });
  const [push] = commandsOf('A capped list');
  await push!();
  assert.deepEqual((await cairn.get('recent:ann'))!.value, { items: ['tea'] });
  await cairn.put('recent:ann', { items: upTo(100) });
  await push!();
  assert.deepEqual((await cairn.get('recent:ann'))!.value, { items: [...upTo(100).slice(1), 'tea'] });
});

test('curl appends the messages of a member, and reads the newest first', { skip: NO_CURL }, async () => {
  const [create, post, latest] = commandsOf('A log of messages');
  assert.equal((await post!()).succeeded, false);
  await create!();
  await Promise.all(upTo(3).map(() => post!()));
  assert.deepEqual(
    (await latest!()).items!.map(({ key, value }) => [key, value]),
    [3, 2, 1].map((number) => [`room:{7}:message:000000000000000${number}`, 'Hi']),
  );
});

test('curl counts calls in a minute that later calls do not extend', { skip: NO_CURL }, async (t) => {
  const cairn = node.client(t, { token });
  const [count] = commandsOf('A rate limit');
  assert.equal((await count!()).results![0]!.value, 1);
  const { expiresAt } = (await cairn.get('calls:bob'))!;
  assert.ok(expiresAt);
  assert.equal((await count!()).results![0]!.value, 2);
  assert.deepEqual((await cairn.get('calls:bob'))!.expiresAt, expiresAt);
});

test('curl extends and returns a session, and does not create an unknown one', { skip: NO_CURL }, async (t) => {
  const cairn = node.client(t, { token });
  const [logIn, use] = commandsOf('Sessions');
  assert.equal((await use!()).code, 'key_not_found');
  await logIn!();
  assert.ok((await cairn.get('session:5f1c'))!.expiresAt);
  await cairn.touch('session:5f1c', { ttlSeconds: 600 });
  const before = (await cairn.get('session:5f1c'))!.expiresAt!;
  assert.equal((await use!()).value, 'ann');
  assert.ok((await cairn.get('session:5f1c'))!.expiresAt! > before);
});

test('one of several renames wins, and keeps the text, the content type and the expiry', async (t) => {
  const { cairn, any } = await programs(t);
  const json = { contentType: 'application/json', ttlSeconds: 600 };
  for (const [name, text, options] of [
    ['a', '{ "n": 12345678901234567890.10 }', json],
    ['b', '<p>', { contentType: 'text/html' }],
  ] as const) {
    await cairn.putRaw(`file:${name}`, Buffer.from(text), options);
    const before = (await cairn.getRaw(`file:${name}`))!;
    const renamed = await Promise.all(upTo(6).map((i) => any().rename(`file:${name}`, `file:${name}${i}`)));
    const after = (await cairn.getRaw(`file:${name}${renamed.indexOf(true)}`))!;
    assert.deepEqual({ ...after, revision: 0 }, { ...before, revision: 0 });
    assert.equal((await cairn.count({ prefix: `file:${name}` })).count, 1);
  }
});

test('the outbox sends each order, also after the sender has failed', async (t) => {
  const { any } = await programs(t);
  const sent = new Set<unknown>();
  let [isPlacing, attempts] = [true, 0];
  const send = async (_: string, message: unknown): Promise<void> => {
    if (attempts++ % 7 === 0) throw new Error('the receiver is down');
    sent.add((message as { placed: string }).placed);
  };
  const relays = upTo(2).map(async () => {
    for (let wasPlacing = true, hasSent = true; wasPlacing || hasSent;) {
      wasPlacing = isPlacing;
      hasSent = await any()
        .relay(send)
        .catch(() => true);
    }
  });
  await Promise.all(upTo(50).map((i) => any().placeOrder(`o${i}`, { i })));
  isPlacing = false;
  await Promise.all(relays);
  assert.equal(sent.size, 50);
});

test('the rank by bands equals the counted rank', async (t) => {
  const { cairn, any } = await programs(t);
  await Promise.all(upTo(60).map((i) => any().addBandedPoints(`p${i % 20}`, ((i * 67) % 190) - 40)));
  for (const score of [-200, -1, 0, 99, 100, 150, 200, 1000])
    assert.equal(await any().bandedRankOf(score), await any().rankOf(score), String(score));
  await cairn.deleteRange({ prefix: 'player:' });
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

test('four workers run each job once', async (t) => {
  const workers = await Promise.all(upTo(4).map(() => start(t)));
  await Promise.all(upTo(100).map((i) => workers[0]!.recipes.enqueue(i)));
  const done: number[] = [];
  await Promise.all(
    workers.map(async ({ recipes }) => {
      while (await recipes.work(async (task) => void done.push(task as number)));
    }),
  );
  assert.deepEqual(
    done.sort((a, b) => a - b),
    upTo(100),
  );
});

test('a new job wakes an idle worker, which outlives a job that fails', async (t) => {
  // Without the timer, only the watch can wake the worker.
  const { cairn, recipes } = await start(t, CODE.replace('setInterval(wake, 1000).unref();', ''));
  let runs = 0;
  const logged = t.mock.method(console, 'error', () => {});
  const run = async (): Promise<void> => assert.notEqual(++runs, 2);
  // The watch ends with an error when the client closes.
  void Promise.allSettled([recipes.wakeWorkers(), recipes.worker(run)]);
  for (const count of [1, 2, 3]) {
    await recipes.enqueue(count);
    await until('the job has run', async () => {
      // The watch may have begun after the first job's put.
      if (count === 1) await cairn.put('job:', {});
      return runs === count;
    });
  }
  assert.equal(logged.mock.callCount(), 1);
  await cairn.deleteRange({ prefix: 'job:' });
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

test('a rewrite changes each value once, also a value that another client writes meanwhile', async (t) => {
  const { cairn, recipes } = await start(t);
  const expiresAt = new Date(Date.now() + 3_600_000);
  const keys = upTo(501).map((i) => `file:rewritten:${i}`);
  await cairn.batch(keys.map((put) => ({ put, value: 1, expiresAt })));
  let rival: Promise<unknown> | undefined;
  await recipes.rewrite('file:rewritten:', (value) => {
    rival ??= cairn.put(keys[0]!, 7, { expiresAt });
    return 2 * value;
  });
  await rival;
  assert.deepEqual(
    (await cairn.getMany(keys)).map((entry) => [entry!.value, entry!.expiresAt]),
    [14, ...Array(500).fill(2)].map((value) => [value, expiresAt]),
  );
});

test('a batch with an update needs the right to read its key, and otherwise writes nothing', async (t) => {
  const dropToken = await guarded.addUser('dropper', { allow: [{ prefix: 'drop:', rights: ['write'] }] });
  const cairn = node.client(t, { token: dropToken });
  const puts = upTo(20).map((i) => ({ put: `drop:${i}`, value: i, ifRevision: 0 }));
  await assert.rejects(cairn.batch([...puts, { patch: 'drop:x', changes: { a: 1 } }]), { code: 'forbidden' });
  await assert.rejects(cairn.patch('drop:x', { a: 1 }, { returnValue: true }), { code: 'forbidden' });
  await cairn.batch(puts);
});

test('the guide to the client lists every method', () => {
  const table = /### Methods\n(.*?)\n###/s.exec(read('docs/guides/client.md'))![1]!;
  const listed = Array.from(table.matchAll(/`(\w+)`/g), ([, name]) => name!).filter((name) => name !== 'null');
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(CairnClient.prototype));
  assert.deepEqual(new Set([...listed, 'constructor']), new Set(methods));
});
