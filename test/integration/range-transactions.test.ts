import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tryBatch } from '../../src/client/bulk.ts';
import { Prng } from '../../sim/prng.ts';
import { REVISIONS_PER_MS } from '../../src/base/times.ts';
import {
  ConflictError,
  CairnClient,
  type BatchOperation,
  type Transaction,
  type TransactionRangeOptions,
} from '../../src/client/index.ts';
import { runCli } from '../cli/run-cli.ts';
import { connect, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

const node = await WatchedNode.shared();

async function entriesOf(tx: Transaction, options: TransactionRangeOptions): Promise<[string, unknown][]> {
  const entries: [string, unknown][] = [];
  for await (const { key, value } of tx.range(options)) entries.push([key, value]);
  return entries;
}

/** Whether the commit fails if `change` happens after `read`. */
async function conflicts(
  client: CairnClient,
  read: (tx: Transaction) => Promise<unknown>,
  change: () => Promise<unknown>,
): Promise<boolean> {
  const work = async (tx: Transaction): Promise<void> => {
    await read(tx);
    await change();
    tx.put('result', 1);
  };
  return client.transaction(work, { maxAttempts: 1 }).then(
    () => false,
    (error: unknown) => (error instanceof ConflictError ? true : Promise.reject(error as Error)),
  );
}

async function post(port: number, body: object): Promise<Record<string, unknown>> {
  const headers = { 'Content-Type': 'application/json' };
  const response = await fetch(`http://127.0.0.1:${port}/api/v1/kv/txn`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  });
  return (await response.json()) as Record<string, unknown>;
}

test('a range shows the earlier writes of its transaction, in both directions and with a limit', async (t) => {
  const [client, prng] = [node.client(t), new Prng(1)];
  const keys = Array.from({ length: 8 }, (_, i) => `own:${i}`);
  const model = new Map<string, number>();
  for (let round = 0; round < 60; round++) {
    await client.transaction(async (tx) => {
      for (let step = 0; step < 4; step++) {
        const key = prng.pick(keys);
        prng.pick([
          () => [tx.put(key, round), model.set(key, round)],
          () => [tx.increment(key), model.set(key, (model.get(key) ?? 0) + 1)],
          () => [tx.delete(key), model.delete(key)],
          () => [tx.delete(key), model.delete(key)],
        ])();
        const [reverse, limit, startKey] = [
          prng.chance(0.5),
          prng.pick([0, 1, 2, 3, Number.MAX_SAFE_INTEGER]),
          prng.pick(keys.slice(0, 3)),
        ];
        const all = [...model].filter(([each]) => each >= startKey).sort();
        const expected = (reverse ? all.reverse() : all).slice(0, limit);
        assert.deepEqual(await entriesOf(tx, { prefix: 'own:', startKey, reverse, limit, pageItems: 2 }), expected);
      }
    });
  }
});

for (const prefix of ['part:', 'part:{tag}:']) {
  test(`a commit depends exactly on the part of ${prefix} that was read`, async (t) => {
    const client = node.client(t);
    const put = (name: string) => () => client.put(prefix + name, 1);
    const remove = (name: string) => () => client.delete(prefix + name);
    const all = (tx: Transaction) => entriesOf(tx, { prefix });
    const firstTwo = (tx: Transaction) => entriesOf(tx, { prefix, limit: 2 });
    const lastTwo = (tx: Transaction) => entriesOf(tx, { prefix, limit: 2, reverse: true });
    const first = (tx: Transaction) => tx.range({ prefix }).next();
    const cases = {
      'an addition': [all, put('c'), true],
      'an addition at the end': [all, put('z'), true],
      'a change': [all, put('b'), true],
      'a deletion': [all, remove('f'), true],
      'a key that came and went': [all, () => put('c')().then(remove('c')), true],
      'the first key after the range': [all, () => client.put(`${prefix.slice(0, -1)};`, 1), false],
      'a key before the limit': [firstTwo, put('a'), true],
      'the key at the limit': [firstTwo, put('d'), true],
      'a key beyond the limit': [firstTwo, put('d\0'), false],
      'a key before the limit, in reverse': [lastTwo, put('z'), true],
      'the key at the limit, in reverse': [lastTwo, remove('d'), true],
      'a key beyond the limit, in reverse': [lastTwo, put('c'), false],
      'a key that the function has not reached': [first, put('c'), false],
    } as const;
    for (const [name, [read, change, isConflict]] of Object.entries(cases)) {
      await client.deleteRange({ prefix });
      await Promise.all(['b', 'd', 'f'].map((key) => put(key)()));
      assert.equal(await conflicts(client, read, change), isConflict, name);
    }
    await client.put(`${prefix}c`, 1, { ttlSeconds: 600 });
    assert.equal(await conflicts(client, all, async () => {}), false);
    const expire = () => until('the key expires', async () => (await client.get(`${prefix}c`)) === null);
    let hasSeenIt = false;
    while (!hasSeenIt) {
      await client.put(`${prefix}c`, 1, { ttlSeconds: 0.2 });
      const isConflict = await conflicts(client, async (tx) => (hasSeenIt = (await all(tx)).length === 4), expire);
      assert.equal(isConflict, hasSeenIt, 'an expiry');
    }
  });
}

test('a get and a range that begin together show one snapshot', async (t) => {
  const [reader, writer] = [node.client(t), node.client(t)];
  let isOver = false;
  await writer.put('both:n', 0);
  const writing = (async () => {
    while (!isOver) await writer.increment('both:n');
  })();
  const read = (tx: Transaction) => Promise.all([tx.get('both:n'), entriesOf(tx, { prefix: 'both:' })]);
  try {
    for (let i = 0; i < 200; i++) {
      const [entry, items] = await reader.transaction(read);
      assert.deepEqual(items, [['both:n', entry!.value]]);
    }
  } finally {
    isOver = true;
    await writing;
  }
});

for (const reverse of [false, true]) {
  test(`a function that leaves its hash tag within a range sees one snapshot (reverse: ${reverse})`, async (t) => {
    const client = node.client(t);
    const prefix = `leaving:{${reverse}}:`;
    const [first, middle, last] = (reverse ? [3, 2, 1] : [1, 2, 3]).map((i) => prefix + i) as [string, string, string];
    const seenAfter = async (change: BatchOperation, options = {}): Promise<unknown[]> => {
      await client.deleteRange({ prefix });
      await client.batch([first, middle, last, 'outside'].map((put) => ({ put, value: 0 })));
      let runs = 0;
      const values = await client.transaction(async (tx) => {
        const seen = [];
        runs++;
        for await (const { value } of tx.range({ prefix, reverse })) {
          if (runs === 1 && seen.length === 0) await client.txn({ success: [change, { put: 'outside', value: 1 }] });
          seen.push(`${String(value)}${String((await tx.get('outside'))!.value)}`);
        }
        return seen;
      }, options);
      return [runs, ...values];
    };
    assert.deepEqual(await seenAfter({ put: last, value: 1 }), [1, '01', '01', '11']);
    assert.deepEqual(await seenAfter({ delete: middle }), [1, '01', '01']);
    assert.deepEqual(await seenAfter({ put: first, value: 1 }), [2, '11', '01', '01']);
    assert.deepEqual(await seenAfter({ delete: first }), [2, '01', '01']);
    assert.deepEqual(await seenAfter({ put: first, value: 1 }, { maxAttempts: 1 }), [1, '00', '00', '00']);
  });
}

test('reads inside and outside of a hash tag that begin together show one snapshot', async (t) => {
  const client = node.client(t);
  const move = (from: number, to: number): Promise<unknown> =>
    client.txn({
      success: [
        { put: '{ann}balance', value: from },
        { put: '{bob}balance', value: to },
      ],
    });
  await move(100, 0);
  const balances = await client.transaction(async (tx) => {
    await tx.get('{ann}profile');
    await move(0, 100);
    return (await Promise.all([tx.get('{ann}balance'), tx.get('{bob}balance')])).map((entry) => entry!.value);
  });
  assert.deepEqual(balances, [0, 100]);
});

test('a function may leave its hash tag after it has read more keys than one request can have', async (t) => {
  const found = await node.client(t).transaction(async (tx) => {
    for (let page = 0; page < 21; page++) await tx.getMany(Array.from({ length: 500 }, (_, i) => `{many}${page}:${i}`));
    return tx.get('no such key');
  });
  assert.equal(found, null);
});

test('a conflict names its range, and a query gets advice that is safe', async (t) => {
  const client = node.client(t);
  const work = async (tx: Transaction): Promise<void> => {
    await entriesOf(tx, { prefix: 'named:' });
    tx.put('named:a', await client.put('named:b', 1));
  };
  await assert.rejects(
    client.transaction(work, { maxAttempts: 2 }),
    /in the range of all keys with the prefix "named:"$/,
  );
  const queries = [
    (tx: object) => (tx as CairnClient).count({}),
    (tx: object) => (tx as CairnClient).range({ filter: {} } as object),
  ];
  for (const query of queries)
    await assert.rejects(client.transaction<unknown>(query), /TypeError: .* Read the keys with tx\.range/);
});

test('HTTP and the command compare a range, and reject what would protect nothing', async (t) => {
  const [client, { httpPort, clientPort }] = [node.client(t), node.running];
  const { revision } = await client.rangePage({ prefix: 'seat:' });
  const compare = [
    { key: 'none', exists: false },
    { prefix: 'seat:', unchangedSince: revision },
  ];
  const booking = { compare, success: [{ op: 'put', key: 'seat:1', value: 1 }] };
  assert.equal((await post(httpPort, booking))['succeeded'], true);
  assert.equal((await post(httpPort, booking))['failedCompare'], 1);
  const { code, err } = await runCli(['txn', '--endpoints', `127.0.0.1:${clientPort}`], JSON.stringify(booking));
  assert.deepEqual([code, /compare\[1\], on all keys with the prefix "seat:"/.test(err)], [4, true], err);
  const only = (range: object) => post(httpPort, { compare: [{ unchangedSince: revision, ...range }] });
  assert.equal((await only({ startKey: 'seat:2', endKey: 'seat;' }))['succeeded'], true);
  assert.equal((await only({ startKey: 'seat:', endKey: '' }))['succeeded'], false);
  for (const [range, detail] of [
    [{}, /expected "prefix"/],
    [{ startKey: 'a' }, /found startKey$/],
    [{ startKey: 'b', endKey: 'a' }, /a key after "startKey"/],
    [{ prefix: 'a', key: 'a' }, /found "key"/],
    [{ prefix: 'a', unchangedSince: 0 }, /from 1/],
    [{ prefix: 'a', unchangedSince: 2 * revision }, /in the future/],
    [{ prefix: 'a', unchangedSince: revision + 50_000 * REVISIONS_PER_MS }, /in the future/],
    [{ prefix: 'a', unchangedSince: 7 }, /before this store began/],
  ] as const) {
    assert.match(String((await only(range))['detail']), detail);
  }
  await assert.rejects(
    client.txn({ compare: [{ startKey: 'b', endKey: 'a', unchangedSince: revision }] }),
    /above its end/,
  );
});

test('a revision below the history is an error, after which a function runs again', async (t) => {
  const forgetful = await WatchedNode.forgetful(t);
  const client = forgetful.client(t);
  await client.put('old:1', 1);
  const { revision } = await client.rangePage({ prefix: 'old:' });
  const seen: number[] = [];
  await client.transaction(async (tx) => {
    seen.push((await entriesOf(tx, { prefix: 'old:' })).length);
    if (seen.length === 1) await client.delete('old:1').then(() => forgetful.compact());
    tx.put('result', 1);
  });
  assert.deepEqual(seen, [1, 0]);
  const { status, code } = await post(forgetful.running.httpPort, {
    compare: [{ prefix: 'old:', unchangedSince: revision }],
  });
  assert.deepEqual([status, code], [410, 'history_gone']);
});

test('a range that was read before a split is compared after it, with the keys of etcd too', async (t) => {
  const directory = temporaryDirectory(t);
  const running = await startInProcess(directory, [...SMALL, '--partitions', '1', '--etcd-port', '0']);
  afterwards(t, () => running.stop());
  const own = new WatchedNode(running, directory);
  const client = own.client(t);
  await enableKeyspace(`http://127.0.0.1:${running.managementPort}`);
  await client.batch(['a:1', 'a:2', 'b:1', 'b:2'].map((put) => ({ put, value: 1 })));
  const { revision: unchangedSince } = await client.rangePage({ prefix: 'a:' });
  await client.delete('b:2');
  await own.split(8);
  const holds = async (prefix: string): Promise<boolean> =>
    (await client.txn({ compare: [{ prefix, unchangedSince }], success: [{ put: 'result', value: 1 }] })).succeeded;
  assert.deepEqual([await holds('a:'), await holds('b:'), await holds('{')], [true, false, true]);
  await (await connect(t, `http://127.0.0.1:${running.etcdPort}`)).call('Put', { key: Buffer.from('k') });
  assert.deepEqual([await holds('{'), await holds('{etcd}k'), await holds('{etcd}l')], [false, false, true]);
});

test('a comparison needs the right to read the whole range', async (t) => {
  const guarded = await GuardedNode.start(t);
  const token = await guarded.addUser('app', {
    allow: [
      { prefix: 'mine:', rights: ['read', 'write'] },
      { prefix: 'drop:', rights: ['write'] },
    ],
  });
  const client = new CairnClient({ endpoints: [`127.0.0.1:${guarded.running.clientPort}`], token });
  afterwards(t, () => client.close());
  const { revision: unchangedSince } = await client.rangePage({ prefix: 'mine:' });
  assert.equal((await client.txn({ compare: [{ prefix: 'mine:', unchangedSince }] })).succeeded, true);
  for (const prefix of ['min', 'drop:'])
    await assert.rejects(client.txn({ compare: [{ prefix, unchangedSince }] }), { code: 'forbidden' });
});

test('a commit checks 100,000 keys, and rejects more', async (t) => {
  const client = node.client(t, { deadlineMs: 120_000 });
  const prefix = '{large}';
  for (let first = 0; first < 100_000; first += 5000) {
    const puts = Array.from({ length: 5000 }, (_, i) => ({ put: `${prefix}${first + i}`, value: 0 }));
    await until('the small memtable takes the batch', async () =>
      (await tryBatch(client, puts)).every(({ error }) => !error),
    );
  }
  assert.equal((await client.count({ prefix })).count, 100_000);
  const compare = async () => {
    const { revision } = await client.rangePage({ prefix, limit: 1 });
    return client.txn({
      compare: [{ prefix, unchangedSince: revision }],
      success: [{ put: 'result{large}', value: 1 }],
    });
  };
  assert.equal((await compare()).succeeded, true);
  await client.put(`${prefix}more`, 0);
  await assert.rejects(compare(), { code: 'too_large', message: /at most 100000 keys/ });
});
