import assert from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { ClusterSlowRequests, DiskUsageJson, LoadJson, SizesJson } from '../../src/base/diagnosis-json.ts';
import { CairnClient, ConflictError } from '../../src/client/index.ts';
import { runCli } from '../cli/run-cli.ts';
import { connect, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

const JSON_TYPE = { 'Content-Type': 'application/json' };

async function report<T>(management: string, words: readonly string[], token?: string): Promise<T> {
  const { code, out, err } = await runCli(
    [...words, '--management', management, '-o', 'json'],
    '',
    token ? { CAIRN_TOKEN: token } : {},
  );
  assert.equal(code, 0, err);
  return JSON.parse(out) as T;
}

/** Repeats `work` until `observing` has ended. */
async function during<T>(observing: Promise<T>, ...works: (() => Promise<unknown>)[]): Promise<T> {
  let isOver = false;
  const loops = works.map(async (work) => {
    while (!isOver) await work();
  });
  try {
    return await observing;
  } finally {
    isOver = true;
    await Promise.all(loops);
  }
}

function clientOf(t: TestContext, endpoint: string, token?: string): CairnClient {
  const client = new CairnClient({
    endpoints: [endpoint],
    routing: false,
    deadlineMs: 60_000,
    ...(token && { token }),
  });
  afterwards(t, () => client.close());
  return client;
}

test('one node reports the load, the slow requests and the sizes of three', async (t) => {
  const environment = { CAIRN_SLOW_REQUEST_MS: '1', CAIRN_HISTORY_WINDOW: '1h' };
  const cluster = await Cluster.start(temporaryDirectory(t), { environment, partitions: 4 });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const managementOf = (name: string): string => `${cluster.host}:${cluster.servers.get(name)!.managementPort}`;
  const management = managementOf('n1');
  const client = clientOf(t, cluster.endpoint('n2'));

  await t.test('top finds the hot key of one node, and the conflict of another', async () => {
    const txn = JSON.stringify({
      compare: [
        { key: 'fine', exists: false },
        { key: 'stock:7', exists: true },
      ],
    });
    const load = await during(
      report<LoadJson>(management, ['top', '--duration', '2']),
      () => client.get('app:hot:1'),
      async () => assert.match((await cluster.call('n3', 'POST', '/api/v1/kv/txn', txn)).body, /"failedCompare":1/),
    );
    const conflicts = (list: LoadJson['keys']) => list.filter((entry) => entry.conflicts > 0).map(({ name }) => name);
    assert.deepEqual(
      [conflicts(load.keys), conflicts(load.prefixes), conflicts(load.calls)],
      [['stock:7'], ['stock:'], ['http txn']],
    );
    assert.deepEqual(load.keys.map(({ name }) => name).sort(), ['app:hot:1', 'fine', 'stock:7']);
    assert.deepEqual(load.prefixes.map(({ name }) => name).sort(), ['app:hot:', 'stock:']);
    assert.deepEqual([load.nodes.map(({ nodeId }) => nodeId), load.users[0]!.name], [NODES, '']);
    assert.match(load.addresses[0]!.name!, /^127\./);
  });

  await t.test('du has exact sizes, with keys that are not text, and escapes them', async () => {
    await client.batch(Array.from({ length: 9000 }, (_, i) => ({ put: `order:${1000 + i}`, value: 12 })));
    await client.put('photos/\x1b[2J\n', Buffer.alloc(50_000));
    await client.put(Buffer.from([0xff, 0x2f]), 1);
    const sizes = await report<SizesJson>(management, ['du', '--also', ':', '--largest', '1']);
    assert.deepEqual(
      sizes.groups.filter(({ prefix }) => prefix !== 'probe:'),
      [
        { prefix: 'order:', keys: 9000, bytes: 108_000 },
        { prefix: 'photos/', keys: 1, bytes: 50_012 },
        { prefixBase64: '/y8=', keys: 1, bytes: 3 },
      ],
    );
    const { out } = await runCli(['du', 'photos/', '--largest', '1', '--management', management]);
    assert.match(out, /^48\.8 KiB {2}photos\/·\[2J·$/m);
  });

  await t.test('top shows a reader that has stopped in the middle of a range', async () => {
    const range = client.range({ prefix: 'order:', pageItems: 1 });
    await range.next();
    const { prefixes, calls } = await report<LoadJson>(management, ['top', '--duration', '1']);
    await range.return();
    assert.deepEqual([prefixes[0]?.name, calls[0]?.name], ['order:', 'tcp range']);
  });

  await t.test('du names the history and the remembered responses', async () => {
    const get = JSON.stringify({
      success: [
        { op: 'increment', key: 'page', path: '/views' },
        { op: 'get', key: 'page' },
      ],
    });
    await client.put('page', { text: randomBytes(5000).toString('hex'), views: 0 });
    const url = `http://${management}/api/v1`;
    for (let i = 0; i < 50; i++) {
      const headers = { ...JSON_TYPE, 'Idempotency-Key': randomUUID() };
      assert.ok((await fetch(`${url}/kv/txn`, { method: 'POST', headers, body: get })).ok);
    }
    await fetch(`${url}/compact`, { method: 'POST', headers: { 'X-Request-Id': 'compact' } });
    const { disks } = await report<{ disks: { items: DiskUsageJson[] } }>(management, ['du']);
    const { historyBytes, rememberedResponseBytes, liveBytes, logBytes } = disks.items[0]!;
    for (const bytes of [historyBytes, rememberedResponseBytes])
      assert.ok(bytes > 400_000 && bytes < 600_000, JSON.stringify(disks));
    assert.ok(
      liveBytes > 10_000 && liveBytes < 300_000 && logBytes > 0 && disks.items.length === 3,
      JSON.stringify(disks),
    );
  });

  await t.test('slow has the plan of a query at another node, and names a node that is down', async () => {
    await client.aggregate({ prefix: 'order:' });
    await cluster.stopNode('n3', 'SIGKILL');
    const { items, unreachable } = await report<ClusterSlowRequests>(management, ['slow']);
    // On a busy machine, the compaction takes as long as `top`.
    const managing = items.filter(({ kind, requestId }) => kind === 'management' && requestId !== 'compact');
    assert.deepEqual(
      managing.filter(({ durationMs, prefix }) => durationMs >= 2000 || prefix),
      [],
      'the calls of top and du are not listed',
    );
    const { nodeId, prefix, plan } = items.find(({ kind }) => kind === 'query')!;
    assert.deepEqual(
      [nodeId, prefix, plan, unreachable.map(({ id }) => id)],
      ['n2', 'order:', { index: null, examined: 9000 }, ['n3']],
    );
  });
});

test('names are shown only to those who may see them', async (t) => {
  const node = await GuardedNode.start(t, ['--slow-request-ms', '1']);
  const { managementPort, clientPort } = node.running;
  const management = `127.0.0.1:${managementPort}`;
  const root = await node.tokenOf('root');
  const ops = await node.addUser('ops', { allow: [{ cluster: ['metrics'] }, { prefix: 'open:', rights: ['read'] }] });
  const ann = await node.addUser('ann', { allow: [{ prefix: '', rights: ['read', 'write'] }] });
  const client = clientOf(t, `127.0.0.1:${clientPort}`, ann);
  for (const prefix of ['secret:', 'open:']) {
    await client.batch(Array.from({ length: 5000 }, (_, i) => ({ put: `${prefix}${i}`, value: 'private value' })));
    await client.aggregate({ prefix });
  }
  const slowOf = (token: string) => report<ClusterSlowRequests>(management, ['slow'], token);
  const [all, some] = [await slowOf(root), await slowOf(ops)];
  const own = await fetch(`http://${management}/api/v1/slow-requests`, { headers: { Authorization: `Bearer ${ops}` } });
  const tops = [root, ops].map((token) => report<LoadJson>(management, ['top', '--duration', '1'], token));
  const [allLoad, someLoad] = await during(Promise.all(tops), () => client.getMany(['secret:1', 'open:1']));
  for (const text of [all, allLoad].map((json) => JSON.stringify(json))) {
    for (const name of ['"ann"', '"secret:', '"open:']) assert.ok(text.includes(name), name);
    assert.doesNotMatch(text, /private value/);
  }
  for (const text of [JSON.stringify(some), JSON.stringify(someLoad), await own.text()]) {
    assert.doesNotMatch(text, /"ann"|"root"|secret:|private value/);
    assert.match(text, /"open:/);
  }
  const exitCode = async (token: string, ...words: string[]): Promise<number> =>
    (await runCli([...words, '--management', management], '', { CAIRN_TOKEN: token })).code;
  assert.deepEqual(
    [await exitCode(ann, 'top'), await exitCode(ann, 'slow'), await exitCode(ops, 'du', 'secret:')],
    [5, 5, 5],
  );
  assert.deepEqual(
    [await exitCode(ann, 'du'), await exitCode(ops, 'du'), await exitCode(ops, 'du', 'open:')],
    [0, 0, 0],
  );
});

test('top charges the bytes of values to their keys, and those of watches to their prefixes', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--partitions', '4', '--etcd-port', '0']);
  afterwards(t, () => node.stop());
  const origin = `http://127.0.0.1:${node.managementPort}`;
  await enableKeyspace(origin);
  const client = clientOf(t, `127.0.0.1:${node.clientPort}`);
  const etcd = await connect(t, `http://127.0.0.1:${node.etcdPort}`);
  const value = 'x'.repeat(20_000);
  const post = (path: string, body: object) =>
    fetch(`${origin}/api/v1/${path}`, { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(body) }).then(
      (response) => response.text(),
    );
  await client.batch(['many', 'http-many', 'txn-get'].map((key) => ({ put: key, value })));

  await client.batch(Array.from({ length: 100 }, (_, i) => ({ put: `paused:${i}`, value: i })));
  const paused = client.range({ prefix: 'paused:', pageItems: 1 });
  await paused.next();

  await client.put('tcp:1', 0);
  const tcpEvents = client.watch({ prefix: 'tcp:', initial: true });
  await tcpEvents.next();
  const httpEvents = (await fetch(`${origin}/api/v1/watch?prefix=http:a:&prefix=http:b:`)).body!;
  const cancel = new AbortController();
  const reading = httpEvents.pipeTo(new WritableStream(), { signal: cancel.signal }).catch(() => undefined);
  const etcdEvents = etcd.stream('Watch');
  etcdEvents.send({ createRequest: { key: Buffer.from('w/'), rangeEnd: Buffer.from('w0') } });
  await etcdEvents.next();

  const load = await during(report<LoadJson>(origin, ['top', '--duration', '1', '--limit', '50']), async () => {
    // A request that began before the observation knows no sizes of values, and names only its first key.
    await Promise.all([
      client.getMany(['first', 'small', 'many']),
      post('kv/batch/get', { keys: ['first', 'small', 'http-many'] }),
      client.batch([
        { put: 'first', value: 1 },
        { put: 'small', value: 1 },
        { put: 'tcp:1', value },
        { put: 'http:b:1', value },
      ]),
      client.txn({
        compare: [{ key: 'absent', exists: false }],
        success: [{ get: 'txn-get' }, { put: 'txn-put', value }],
        failure: [{ get: 'small' }],
      }),
      etcd.call('Put', { key: Buffer.from('w/1'), value: Buffer.from(value) }),
    ]);
    await Promise.all([tcpEvents.next(), etcdEvents.next()]);
  });
  cancel.abort();
  await Promise.all([reading, tcpEvents.return(), paused.return()]);

  const entryOf = (list: LoadJson['keys'], wanted: string) => list.find(({ name }) => name === wanted)!;
  // The beginning and the end of the observation may each cut a round.
  const assertValues = (list: LoadJson['keys'], name: string, count: number): void => {
    const found = entryOf(list, name).bytes / value.length;
    assert.ok(Math.abs(found - count) <= 4 + 0.25 * count, `${name}: expected ${count} values, found ${found}`);
  };
  const rounds = entryOf(load.calls, 'tcp batch').requests;
  for (const key of ['many', 'http-many', 'txn-get', 'txn-put', 'tcp:1']) assertValues(load.keys, key, rounds);
  assert.ok(entryOf(load.keys, 'small').bytes < 1000 * (rounds + 1));
  for (const port of ['tcp', 'http', 'etcd']) assertValues(load.calls, `${port} watch`, rounds);
  for (const prefix of ['tcp:', 'http:', '{etcd}w/']) assertValues(load.prefixes, prefix, 2 * rounds);
  assert.deepEqual(entryOf(load.prefixes, 'paused:'), { name: 'paused:', requests: 1, bytes: 0, conflicts: 0 });
  assert.equal(entryOf(load.prefixes, 'http:a:'), undefined);
});

test('the audit log and the metrics say what became of each request', async (t) => {
  const file = join(temporaryDirectory(t), 'audit.log');
  const flags = [...SMALL, '--partitions', '4', '--audit-log', file, '--etcd-port', '0', '--slow-request-ms', '1'];
  const node = await startInProcess(temporaryDirectory(t), flags);
  afterwards(t, () => node.stop());
  const client = clientOf(t, `127.0.0.1:${node.clientPort}`);
  const origin = `http://127.0.0.1:${node.managementPort}`;
  await enableKeyspace(origin);
  const etcd = await connect(t, `http://127.0.0.1:${node.etcdPort}`);
  const post = (path: string, body: object) =>
    fetch(`${origin}/api/v1/${path}`, { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(body) });
  const metric = async (name: string): Promise<number> => {
    const line = (await (await fetch(`${origin}/metrics`)).text())
      .split('\n')
      .find((each) => each.startsWith(`${name} `));
    return Number(line?.split(' ')[1] ?? 0);
  };
  /** The lines of the requests of `work`. */
  const audited = async (work: () => Promise<unknown>): Promise<Record<string, unknown>[]> => {
    const [begin, end] = [randomUUID(), randomUUID()];
    await client.get(begin);
    await work();
    await client.get(end);
    await until('the audit log', () => readFileSync(file, 'utf8').includes(end));
    const lines = readFileSync(file, 'utf8').split(begin)[1]!.split(end)[0]!.split('\n').slice(1, -1);
    return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  };

  await t.test('the revision of each change leads to its request', async () => {
    const keys = Array.from({ length: 150 }, (_, i) => `k:${i}`);
    const writes: Record<string, () => Promise<unknown>> = {
      batch: () => client.batch(keys.map((key) => ({ put: key, value: { n: 2 } }))),
      transaction: () => client.transaction((tx) => keys.forEach((key) => tx.increment(key, { path: 'n' }))),
      patchMany: () => client.patchMany({ prefix: 'k:', filter: {}, patch: { n: 3 } }),
      deleteRange: () => client.deleteRange({ prefix: 'k:' }),
      'HTTP batch': () => post('kv/batch/delete', { keys }),
      'HTTP filter': () => post('query/delete', { prefix: 'k:', filter: { n: 1 } }),
      'HTTP range': () => post('kv/range/delete', { prefix: 'k:' }),
    };
    for (const [name, write] of Object.entries(writes)) {
      await client.batch(keys.map((key) => ({ put: key, value: { n: 1 } })));
      const revisions = (await audited(write)).flatMap((line) => (line['changed'] === true ? line['revisions'] : []));
      const changes = await Promise.all(keys.map(async (key) => (await client.versions(key).next()).value!.revision));
      assert.deepEqual(new Set(revisions), new Set(changes), name);
    }
  });

  await t.test('the line of an etcd lock has the key that the lock has written', async () => {
    const { keys, revisions } = (await audited(() => etcd.call('Lock', { name: Buffer.from('own') }))).at(-1)!;
    assert.deepEqual(revisions, [(await client.getRaw((keys as string[])[0]!))!.revision]);
  });

  await t.test('a write that changes nothing says so, and a failed comparison is counted', async () => {
    const key = Buffer.from('absent');
    const compare = [{ key, target: 1, result: 1, createRevision: 5 }];
    const lines = await audited(async () => {
      await client.delete('absent');
      await client.batch([{ delete: 'absent' }]);
      await assert.rejects(client.put('absent', 1, { ifRevision: 5 }), ConflictError);
      await client.txn({
        compare: [{ key: 'absent', exists: true }],
        success: [{ put: 'a', value: 1 }],
        failure: [{ get: 'a' }],
      });
      await etcd.call('DeleteRange', { key });
      await etcd.call('Txn', { compare, success: [{ requestPut: { key } }] });
    });
    assert.deepEqual(
      lines.map(({ changed, revisions }) => [changed, revisions]),
      Array(6).fill([false, undefined]),
    );
    for (const labels of ['protocol="tcp",kind="put"', 'protocol="tcp",kind="txn"', 'protocol="etcd",kind="txn"'])
      assert.equal(await metric(`cairn_failed_comparisons_total{${labels}}`), 1, labels);
    const [put] = await audited(() => etcd.call('Put', { key }));
    assert.deepEqual(put!['revisions'], [(await client.getRaw('{etcd}absent'))!.revision]);
  });

  await t.test('a transaction that gives up names the key of its conflict, in any partition', async () => {
    const keys = Array.from({ length: 8 }, (_, i) => `seat:${i}`);
    for (const key of keys) {
      const conflicting = client.transaction(
        async (tx) => {
          await tx.getMany(keys);
          await client.put(key, 1);
          tx.put('booking', 1);
        },
        { maxAttempts: 1 },
      );
      await assert.rejects(conflicting, { message: new RegExp(`on the key "${key}"$`), extra: { attempts: 1, key } });
    }
  });

  await t.test('a query and a lock whose clients give up are aborted', async () => {
    const text = Array.from({ length: 150 }, (_, i) => `word${i * 7}`).join(' ');
    await client.batch(Array.from({ length: 5000 }, (_, i) => ({ put: `note:${i}`, value: { text } })));
    const filter = {
      $or: Array.from({ length: 20 }, (_, i) => ({ text: { $regex: `(?i)[a-z]+[0-9]{3}.*${i}x[a-f]+y$` } })),
    };
    const query = { prefix: 'note:', filter };
    const slowQueries = async (): Promise<ClusterSlowRequests['items']> =>
      (await report<ClusterSlowRequests>(origin, ['slow'])).items.filter(({ kind }) => kind === 'query');
    const giveUp = async (send: (signal: AbortSignal) => Promise<unknown>): Promise<void> => {
      const [before, cancel] = [(await slowQueries()).length, new AbortController()];
      const rejected = assert.rejects(send(cancel.signal));
      await until('the query runs', async () => (await metric('cairn_queries_running')) === 1);
      cancel.abort();
      await rejected;
      await until(
        'the query ends',
        async () => (await metric('cairn_queries_running')) === 0 && (await slowQueries()).length > before,
      );
    };
    await giveUp((signal) => client.queryPage({ ...query, signal }));
    await giveUp((signal) =>
      fetch(`${origin}/api/v1/query`, { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(query), signal }),
    );
    const seen = (await slowQueries()).map(({ status, address, prefix, plan }) => [
      status,
      address,
      prefix,
      plan?.index,
    ]);
    assert.deepEqual(seen, Array(2).fill(['aborted', '127.0.0.1', 'note:', null]));

    const name = Buffer.from('job');
    await etcd.call('Lock', { name });
    await assert.rejects(etcd.call('Lock', { name }, { headers: { 'grpc-timeout': '200m' } }));
    await until('the lock is aborted', async () => (await metric('cairn_etcd_aborted_total')) === 1);
    assert.equal(await metric('cairn_etcd_requests_total{kind="lock",code="ok"}'), 2);
  });

  await t.test('explain warns of the values that an index cannot hold', async () => {
    await client.createIndex('by-member', { prefix: 'group:', fields: ['members[]'] });
    const explain = async () =>
      (await client.explain({ prefix: 'group:', filter: { members: 7 }, onWarning() {} })).warnings;
    await client.put('group:1', { members: Array.from({ length: 100 }, (_, i) => i) });
    assert.equal(await explain(), undefined);
    await client.put('group:2', { members: Array.from({ length: 101 }, (_, i) => i) });
    assert.match(String(await explain()), /"by-member" also reads 1 irregular value,/);
  });
});
