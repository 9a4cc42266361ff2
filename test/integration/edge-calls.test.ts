import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { revisionToMs } from '../../src/base/times.ts';
import { CairnClient, MirrorError } from '../../src/client/index.ts';
import { encodeRequestFrame, type RequestFields, type Response } from '../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../src/encoding/codec/frame.ts';
import type { MirrorFields } from '../../src/streams/mirror/link.ts';
import { MAX_EDGE_STREAMS } from '../../src/streams/mirror/stream-limit.ts';
import { bytes, RawClient } from '../server/api/binary/harness.ts';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { member, type Answer } from './http-call.ts';
import { SingleNode, startSourceAndEdge } from './mirror-processes.ts';

const PREFIXES = ['--mirror-prefix', 'a/,lock:,lock-queue:'];
const revisionOf = ({ body }: Answer): number => member(body, 'revision') as number;
const problemOf = ({ status, body }: Answer): unknown[] => [status, member(body, 'code')];

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

test('requests to an edge', async (t) => {
  const { source, edge, link } = await startSourceAndEdge(t, PREFIXES);
  const client = new CairnClient({ endpoints: [edge.endpoint], consistency: 'stale', strict: true });
  afterwards(t, () => client.close());
  const reads = (query: string): Promise<Answer>[] => [
    edge.api('GET', `kv/a/1?${query}`),
    edge.api('GET', `kv/a/1?raw=true&${query}`),
    edge.api('POST', `kv/batch/get?${query}`, { keys: ['a/1'] }),
    edge.api('GET', `kv/range?prefix=a/1&${query}`),
    edge.api('GET', `kv/range?prefix=a/1&delimiter=/&${query}`),
    edge.api('POST', `query?${query}`, { prefix: 'a/1' }),
    edge.api('POST', `aggregate?${query}`, { prefix: 'a/1', compute: { n: { $max: 'n' } } }),
  ];

  await t.test('each kind of stale read waits for minRevision, and says how stale it is', async () => {
    const revision = revisionOf(await source.api('PUT', 'kv/a/1', { value: { n: 7 } }));
    for (const { status, headers, body } of await Promise.all(reads(`consistency=stale&minRevision=${revision}`))) {
      assert.equal(status, 200, body);
      assert.match(body, /"n":7/);
      assert.match(String(headers['x-cairn-staleness-ms']), /^\d+$/);
    }
    for (const { headers } of await Promise.all(reads(''))) assert.ok(!('x-cairn-staleness-ms' in headers));
    for (const answer of await Promise.all(reads('consistency=stale&minRevision=-1'))) assert.equal(answer.status, 400);
    const ahead = await edge.api('GET', `kv/a/1?consistency=stale&minRevision=${revision + 2 ** 40}`);
    assert.deepEqual(problemOf(ahead), [503, 'unavailable']);
  });

  await t.test('a stale read with `at` or a cursor admits the age of its revision, at the source too', async () => {
    const at = revisionOf(await source.api('PUT', 'kv/a/page/1', { value: 1 }));
    await source.api('PUT', 'kv/a/page/2', { value: 2 });
    const stale = 'consistency=stale';
    const [range, query] = [`kv/range?prefix=a/page/&limit=1`, { prefix: 'a/page/', limit: 1 }];
    const cursorOf = ({ body }: Answer): string => member(body, 'cursor') as string;
    await edge.api('GET', 'kv/a/page/2');
    const rangeCursor = cursorOf(await edge.api('GET', `${range}&${stale}`));
    const queried = await edge.api('POST', 'query', query);
    let later = 0;
    await until('the pages are 100 ms old', async () => {
      later = revisionOf(await source.api('PUT', 'kv/a/page/3', { value: 3 }));
      return revisionToMs(later) >= revisionToMs(revisionOf(queried)) + 100;
    });
    await edge.api('GET', `kv/a/page/3?${stale}&minRevision=${later}`);
    for (const node of [edge, source]) {
      const answers = await Promise.all([
        node.api('GET', `kv/a/page/1?${stale}&at=${at}`),
        node.api('POST', `kv/batch/get?${stale}&at=${at}`, { keys: ['a/page/1'] }),
        node.api('GET', `${range}&${stale}&at=${at}`),
        node.api('GET', `${range}&${stale}&cursor=${rangeCursor}`),
        node.api('POST', `query?${stale}`, { ...query, cursor: cursorOf(queried) }),
        node.api('POST', `aggregate?${stale}`, { prefix: 'a/page/', at }),
      ]);
      for (const { headers, body } of answers) assert.ok(Number(headers['x-cairn-staleness-ms']) >= 100, body);
      assert.ok(!('x-cairn-staleness-ms' in (await node.api('GET', `kv/a/page/1?at=${at}`)).headers));
    }
  });

  await t.test('a write with an idempotency key takes effect once, whether edge or source gets it', async () => {
    const increment = async ({ server }: SingleNode, by = 1): Promise<[number, string]> => {
      const body = JSON.stringify({ success: [{ op: 'increment', key: 'a/count', by }] });
      const init = { method: 'POST', headers: { 'Idempotency-Key': 'once', 'Content-Type': 'application/json' }, body };
      const answer = await fetch(`${server.url}/api/v1/kv/txn`, init);
      return [answer.status, await answer.text()];
    };
    const first = await increment(edge);
    assert.match(first[1], /"value":1\b/);
    assert.deepEqual([await increment(edge), await increment(source)], [first, first]);
    assert.equal((await increment(edge, 2))[0], 422);
  });

  await t.test('a batch and the deletion of a range reach all partitions of the source', async () => {
    const values = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`a/many/${i}`, i]));
    const count = async (): Promise<unknown> =>
      member((await source.api('GET', 'kv/range?prefix=a/many/&count=true')).body, 'count');
    assert.equal((await edge.api('POST', 'kv/batch', values)).status, 200);
    assert.equal(await count(), 40);
    assert.equal((await client.deleteRange({ prefix: 'a/many/1' })).deleted, 11);
    assert.equal(member((await edge.api('POST', 'kv/range/delete', { prefix: 'a/many/' })).body, 'deleted'), 29);
    assert.equal(await count(), 0);
  });

  await t.test('a patch and a delete by a filter reach the source', async () => {
    const prefix = 'a/filtered/';
    await source.api('POST', 'kv/batch', { [`${prefix}1`]: { n: 1 }, [`${prefix}2`]: { n: 2 } });
    assert.equal((await client.patchMany({ prefix, filter: { n: 1 }, patch: { n: 3 } })).changed, 1);
    assert.equal((await client.deleteMany({ prefix, filter: { n: { $gt: 1 } } })).changed, 2);
    assert.equal(member((await source.api('GET', `kv/range?prefix=${prefix}&count=true`)).body, 'count'), 0);
    await assert.rejects(client.deleteMany({ prefix: '', filter: { n: 1 } }), { code: 'not_mirrored' });
  });

  await t.test('updateOne runs at the source, where its retry finds the same job', async () => {
    const claim = { prefix: 'a/job/', filter: { n: { $gt: 0 } }, sort: ['n'], update: { $set: { n: 0 } } };
    await source.api('POST', 'kv/batch', { 'a/job/1': { n: 1 }, 'a/job/2': { n: 2 } });
    const headers = { 'Idempotency-Key': 'claim', 'Content-Type': 'application/json' };
    for (const { server } of [edge, source, edge]) {
      const init = { method: 'POST', headers, body: JSON.stringify(claim) };
      assert.equal(member(await (await fetch(`${server.url}/api/v1/query/update-one`, init)).text(), 'key'), 'a/job/1');
    }
    assert.equal((await client.updateOne(claim))?.key, 'a/job/2');
    assert.deepEqual((await client.get('a/job/2'))?.value, { n: 0 });
    assert.equal(await client.updateOne(claim), null);
    await assert.rejects(client.updateOne({ ...claim, prefix: '' }), { code: 'not_mirrored' });
  });

  await t.test('a patch can answer with the value that it has made', async () => {
    const headers = { Prefer: 'return=representation', 'Content-Type': 'application/merge-patch+json' };
    const answer = await fetch(`${edge.server.url}/api/v1/kv/a/patched`, { method: 'PATCH', headers, body: '{"n":1}' });
    assert.deepEqual(member(await answer.text(), 'value'), { n: 1 });
  });

  await t.test('a stale client reads its own writes', async () => {
    for (let n = 0; n < 10; n++) {
      await client.put('a/own', { n });
      assert.deepEqual((await client.get('a/own'))?.value, { n });
      await client.put('a/own', { n: -n - 1 });
      assert.equal((await all(client.query({ prefix: 'a/own', filter: { n: -n - 1 } }))).length, 1);
    }
  });

  await t.test('counters reach the source, later pages show them, and indexes change only there', async () => {
    const prefix = 'a/counter/';
    for (const name of ['1', '2']) await client.txn({ success: [{ increment: prefix + name, ttlSeconds: 3600 }] });
    const { cursor } = await client.queryPage({ prefix, limit: 1 });
    assert.equal(await client.increment(`${prefix}2`), 2);
    const [item] = (await client.queryPage({ prefix, after: cursor })).items;
    assert.deepEqual([item?.value, item?.expiresAt instanceof Date], [2, true]);
    await assert.rejects(client.createIndex('by-n', { prefix, fields: ['n'] }), { code: 'read_only' });
    await assert.rejects(client.setSchema(prefix, true), { code: 'read_only' });
  });

  await t.test('an application may repeat an index and a schema of the source', async () => {
    const definition = { prefix: 'a/declared/', fields: ['n'] };
    await source.api('PUT', 'indexes/declared', definition);
    const version = member((await source.api('PUT', 'schemas/a/declared/', {})).body, 'version');
    await until('the edge has the schema', async () => (await client.listSchemas()).length > 0);
    assert.equal((await client.createIndex('declared', definition)).name, 'declared');
    assert.deepEqual(await client.setSchema('a/declared/', {}), { prefix: 'a/declared/', version, mode: 'enforce' });
  });

  await t.test('locks and transactions of a stale client exclude each other', async () => {
    const add = (): Promise<void> =>
      client.transaction(async (tx) => tx.put('a/sum', ((await tx.get<number>('a/sum'))?.value ?? 0) + 1));
    await Promise.all([add(), add(), client.lock('one', {}, add), client.lock('one', {}, add)]);
    assert.equal(member((await source.api('GET', 'kv/a/sum')).body, 'value'), 4);
  });

  await t.test('a key outside the prefixes is not_mirrored, for reads and writes', async () => {
    assert.deepEqual(problemOf(await edge.api('GET', 'kv/b?consistency=stale')), [421, 'not_mirrored']);
    assert.deepEqual(problemOf(await edge.api('POST', 'kv/batch', { 'a/2': 1, b: 1 })), [421, 'not_mirrored']);
    await assert.rejects(client.put('b', 1), MirrorError);
    const { code, err } = await runCli(['get', 'b', '--endpoints', edge.endpoint]);
    assert.equal(code, 2);
    assert.match(err, /not_mirrored: .*"a\/"/);
  });

  await t.test(
    'a write under which the link breaks has an unknown outcome, and its session repeats it once',
    async (own) => {
      const raw = await RawClient.open(own, edge.server.clientPort);
      const session = { client: new Uint8Array(16).fill(7), slot: 0, sequence: 1 };
      const txn = { success: [{ increment: { key: bytes('a/once'), by: 1 } }] };
      source.server.child.kill('SIGSTOP');
      try {
        // The edge has forwarded the write when it answers the ping behind it.
        raw.send({ id: 2, txn, session }, { id: 3, ping: {} });
        assert.equal((await raw.next())!.id, 3);
        link.cut();
        assert.equal((await raw.next())!.error?.code, 'deadline_exceeded');
      } finally {
        source.server.child.kill('SIGCONT');
        link.heal();
      }
      const repeat = async (): Promise<boolean> => {
        raw.send({ id: 4, txn, session: { ...session, repeated: true } });
        return (await raw.next())!.body === 'txn';
      };
      await until('the write is answered', repeat);
      assert.ok(await repeat());
      assert.equal(member((await source.api('GET', 'kv/a/once')).body, 'value'), 1);
    },
  );

  await t.test('offline, stale reads go on, and a write is refused and not queued', async () => {
    await client.get('a/1');
    link.cut();
    await until('the edge is offline', async () => (await edge.api('GET', 'kv/a/1')).status === 503);
    for (const { status } of await Promise.all(reads('consistency=stale'))) assert.equal(status, 200);
    const absent = await edge.api('GET', 'kv/a/none?consistency=stale');
    assert.ok(absent.status === 404 && Number(absent.headers['x-cairn-staleness-ms']) > 0);
    const prefix = 'a/1';
    const results = [
      await client.get(prefix),
      ...(await client.getMany([prefix])),
      ...(await all(client.range({ prefix }))),
      ...(await all(client.query({ prefix }))),
      ...(await all(client.list({ prefix }))),
      await client.count({ prefix }),
      await client.aggregate({ prefix }),
    ];
    assert.deepEqual(
      results.map((result) => result!.stalenessMs! > 0),
      Array(7).fill(true),
    );
    for await (const { type } of client.watch({ key: prefix, initial: true })) {
      assert.equal(type, 'state');
      break;
    }
    for (const command of ['get', 'range', 'count', 'ls', 'query', 'aggregate', 'export']) {
      const { code, out, err } = await runCli([
        command,
        prefix,
        '--consistency',
        'stale',
        '--endpoints',
        edge.endpoint,
      ]);
      assert.ok(code === 0 && out.includes('1'), `${command}: ${err}`);
    }
    assert.deepEqual(problemOf(await edge.api('PUT', 'kv/a/offline', { value: 1 })), [503, 'unavailable']);
    link.heal();
    await until('writes work again', async () => (await edge.api('PUT', 'kv/a/online', { value: 1 })).status === 200);
    assert.equal((await source.api('GET', 'kv/a/offline')).status, 404);
  });
});

test('a source bounds what mirrors ask of it', async (t) => {
  const prefixes = ['a/'];
  const source = new SingleNode(t, ['--partitions', '1', '--rate-limit', '1/m']);
  const { clientPort } = (await (await source.start()).ready()).server;
  /** How the calls end, if they are sent at once. */
  const codesOf = async (mirror: RawClient, count: number, fields: MirrorFields): Promise<string[]> => {
    mirror.send(...Array.from({ length: count }, (_, i) => ({ id: 2 + i, mirror: { prefixes, ...fields } })));
    return (await mirror.take(count)).map(({ error }) => error?.code ?? 'ok');
  };

  await t.test('the beats of reads count in the rate limit, and starve no beat of a follower', async (own) => {
    const mirror = await RawClient.open(own, clientPort);
    assert.ok((await codesOf(mirror, 30, { beat: { isFresh: true } })).includes('rate_limited'));
    assert.deepEqual(await codesOf(mirror, 1, { beat: { isFresh: true, withSettings: true } }), ['ok']);
    const beat = { withSettings: true };
    assert.deepEqual(await codesOf(mirror, 9, { beat }), Array(9).fill('ok'));
    assert.ok((await codesOf(mirror, 100, { beat })).includes('rate_limited'));
    await until('it may beat again', async () => (await codesOf(mirror, 1, { beat }))[0] === 'ok');
    assert.deepEqual(await codesOf(await RawClient.open(own, clientPort), 1, { beat }), ['ok']);
  });

  await t.test('an edge that once calls itself a standby keeps the allowance of an edge', async (own) => {
    const mirror = await RawClient.open(own, clientPort);
    assert.deepEqual(await codesOf(mirror, 1, { standby: 'us' }), ['invalid_request']);
    assert.ok((await codesOf(mirror, 35, { beat: {} })).includes('rate_limited'));
  });

  await t.test('it refuses the stream of a mirror below cluster version 14, and names the remedy', async (own) => {
    const mirror = await RawClient.open(own, clientPort);
    mirror.send({ id: 2, mirror: { prefixes, beat: {} } });
    const historyId = (await mirror.next())!.mirror!.pulse!.historyId!;
    mirror.send({ id: 3, mirror: { prefixes, historyId, follow: { isCopy: true, credits: 1 } } });
    const { error } = (await mirror.next())!;
    assert.equal(error?.code, 'mirror_refused');
    assert.match(error.message!, /run `cairn cluster upgrade` on the mirror/);
  });

  await t.test('it refuses one edge too many, but no standby, and a place is free when an edge goes', async (own) => {
    const first = await RawClient.open(own, clientPort);
    first.send({ id: 2, mirror: { prefixes, beat: {} } });
    const historyId = (await first.next())!.mirror!.pulse!.historyId!;
    // With one credit a stream sends the end of its empty copy, and then waits.
    const fields = { historyId, follow: { isCopy: true, storesEtcd: true, credits: 1 } };
    const edges: RawClient[] = [];
    while (edges.length < MAX_EDGE_STREAMS / 10) edges.push(await RawClient.open(own, clientPort));
    const codes = await Promise.all(edges.map((edge) => codesOf(edge, 10, fields)));
    assert.deepEqual(new Set(codes.flat()), new Set(['ok']));
    first.send({ id: 2, mirror: { prefixes, ...fields } });
    const { error } = (await first.next())!;
    assert.match(`${error?.code}: ${error?.message}`, /^overloaded: .* has reached its limit of 2000 edges/);
    const standby = await RawClient.open(own, clientPort);
    assert.deepEqual(await codesOf(standby, 1, { ...fields, prefixes: [''], standby: 'us' }), ['ok']);
    edges[0]!.socket.destroy();
    await until('the edge may follow', async () => (await codesOf(first, 1, fields))[0] === 'ok');
  });
});

test('writes through an edge of a source with users', async (t) => {
  const directory = temporaryDirectory(t);
  const [auditLog, tokenFile] = [join(directory, 'audit.log'), join(directory, 'token')];
  const source = await new SingleNode(t, ['--partitions', '4', '--audit-log', auditLog]).start();
  await source.ready();
  const manage = async (method: string, path: string, body?: unknown): Promise<string> => {
    const answer = await source.manage(method, `/api/v1/auth${path}`, body);
    assert.equal(answer.status, 200, answer.body);
    return answer.body;
  };
  source.token = readFileSync(join(source.dataDir, 'admin-token'), 'utf8').trim();
  const root = { user: 'root', password: 'correct horse battery' };
  await manage('POST', '/init', root);
  source.token = member((await source.api('POST', 'auth/login', root, '')).body, 'token') as string;
  const addUser = async (user: string, role: object): Promise<string> => {
    await manage('PUT', `/roles/${user}`, role);
    await manage('PUT', `/users/${user}`, { roles: [user] });
    return member(await manage('POST', '/tokens', { user }), 'token') as string;
  };
  const may = (prefix: string, ...rights: string[]): object => ({ prefix, rights });
  writeFileSync(
    tokenFile,
    await addUser('edge', { allow: [{ cluster: ['mirror'] }, may('a/', 'read'), may('a/open/', 'write')] }),
  );
  const ann = await addUser('ann', { allow: [may('a/', 'read', 'write')] });
  const bob = await addUser('bob', { allow: [may('a/', 'read')] });
  const eve = await addUser('eve', { allow: [may('a/', 'write')], rateLimit: '1/m' });
  await manage('PUT', '', { enabled: true });
  const flags = ['--mirror-from', source.endpoint, '--mirror-token-file', tokenFile, '--mirror-prefix', 'a/'];
  const edge = await (await new SingleNode(t, flags).start()).ready();
  const put = (key: string, token: string): Promise<Answer> => edge.api('PUT', `kv/${key}`, { value: 1 }, token);

  await t.test('need the right of the client and of the mirror, and the audit log has both', async () => {
    assert.equal((await put('a/open/1', ann)).status, 200);
    const refusals = [await put('a/open/1', bob), await put('a/closed', ann)];
    assert.deepEqual(
      refusals.map(({ status, body }) => [status, member(body, 'user')]),
      [
        [403, 'bob'],
        [403, 'edge'],
      ],
    );
    assert.equal((await put('a/open/1', '')).status, 401);
    const lines = (): string[] =>
      readFileSync(auditLog, 'utf8')
        .split('\n')
        .filter((line) => line.includes('onBehalfOf'));
    await until('the audit log has them', () => lines().length === 2);
    assert.deepEqual(
      lines().map((line) => ['user', 'onBehalfOf', 'call', 'key', 'code'].map((name) => member(line, name)).join(' ')),
      ['edge ann put a/open/1 ok', 'edge ann put a/closed forbidden'],
    );
  });

  await t.test('are checked at the source, whatever the mirror has checked', async (own) => {
    const mirror = await RawClient.open(own, source.server.clientPort, readFileSync(tokenFile, 'utf8'));
    const prefixes = ['a/'];
    mirror.send({ id: 2, mirror: { prefixes, beat: {} } });
    const history = (await mirror.next())!.mirror!.pulse!.historyId!;
    const codeOf = async (request: RequestFields | Uint8Array, historyId = history): Promise<string> => {
      const write = request instanceof Uint8Array ? request : encodeRequestFrame(request).subarray(FRAME_HEADER_BYTES);
      mirror.send({ id: 3, mirror: { prefixes, historyId, write } });
      return (await mirror.next())!.error?.code ?? 'ok';
    };
    const valid = { key: bytes('a/open/raw'), value: bytes('1') };
    assert.equal(await codeOf({ user: 'ann', put: { ...valid, value: bytes('{') } }), 'invalid_json');
    assert.equal(await codeOf({ user: 'ann', get: { key: valid.key } }), 'not_implemented');
    assert.equal(await codeOf(Uint8Array.of(0xff)), 'invalid_request');
    assert.equal(await codeOf({ user: 'ann', put: valid }, 'another history'), 'mirror_refused');
    for (const user of ['', 'nobody', 'bob']) assert.equal(await codeOf({ user, put: valid }), 'forbidden', user);
    assert.equal(await codeOf({ user: 'root', put: { ...valid, key: bytes('a/closed') } }), 'forbidden');
    assert.equal((await source.api('GET', 'kv/a/open/raw')).status, 404);
    assert.equal(await codeOf({ user: 'ann', put: valid }), 'ok');
  });

  await t.test('are not drowned by beats: the audit log has only those that fail or fetch the users', async (own) => {
    const mirror = await RawClient.open(own, source.server.clientPort, ann);
    mirror.send({ id: 100, mirror: { prefixes: ['a/'], beat: {} } });
    assert.equal((await mirror.next())!.error?.code, 'forbidden');
    const allowed = await RawClient.open(own, source.server.clientPort, readFileSync(tokenFile, 'utf8'));
    const call = async (id: number, fields: MirrorFields): Promise<Response> => {
      allowed.send({ id, mirror: { prefixes: ['a/'], ...fields } });
      return (await allowed.next())!;
    };
    const { settingsTag, historyId } = (await call(101, { beat: { withSettings: true } })).mirror!.pulse!;
    assert.ok((await call(102, { beat: { withSettings: true, settingsTag: settingsTag! } })).mirror?.pulse);
    assert.ok((await call(103, { beat: { isFresh: true } })).mirror?.pulse);
    await call(104, {
      historyId: historyId!,
      follow: { isCopy: true, storesEtcd: true, copyFrom: Buffer.alloc(1 << 20, 'a/') },
    });
    const lines = (): string[] =>
      readFileSync(auditLog, 'utf8')
        .split('\n')
        .filter((line) => /#10\d".*\}$/.test(line))
        .map((line) => ['user', 'call', 'code'].map((name) => member(line, name)).join(' '));
    await until('the audit log has the last one', () => lines().some((line) => line.includes('copy')));
    assert.deepEqual(lines(), ['ann beat forbidden', 'edge beat ok', 'edge copy invalid_request']);
  });

  await t.test("count in the client's rate limit at the source", async () => {
    await until(
      'eve has used up her limit',
      async () => (await source.api('DELETE', 'kv/a/x', undefined, eve)).status === 429,
    );
    const { status, headers } = await put('a/open/2', eve);
    assert.ok(status === 429 && Number(headers['retry-after']) > 0);
  });

  await t.test("get 503 and not 401 when the source refuses the mirror's token", async () => {
    await manage('DELETE', '/users/edge');
    // The source closes the mirror's connection, so a write that is already on its way has an unknown outcome.
    await until('the mirror has lost its connection', async () => (await put('a/open/3', ann)).status !== 504);
    assert.deepEqual(problemOf(await put('a/open/3', ann)), [503, 'unavailable']);
  });
});
