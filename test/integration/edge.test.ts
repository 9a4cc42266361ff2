import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnClient, type WatchOptions } from '../../src/client/index.ts';
import { CertificateFolder } from './certificate-folder.ts';
import { inParallel, temporaryDirectory, TIMEOUT_MS, until } from './data-directory.ts';
import { member, type Answer } from './http-call.ts';
import { SingleNode, startSourceAndEdge } from './mirror-processes.ts';

const STALE = 'consistency=stale';

function json(answer: Answer): Readonly<Record<string, unknown>> {
  assert.equal(answer.status, 200, answer.body);
  return JSON.parse(answer.body) as Record<string, unknown>;
}

function refusal({ status, body }: Answer): string {
  return `${status} ${String(member(body, 'code'))}`;
}

async function put(node: SingleNode, key: string, value: unknown): Promise<number> {
  return json(await node.api('PUT', `kv/${key}`, { value }))['revision'] as number;
}

async function items(node: SingleNode, query: string): Promise<unknown> {
  return json(await node.api('GET', `kv/range?limit=1000&${query}`))['items'];
}

async function status(node: SingleNode): Promise<Readonly<Record<string, unknown>>> {
  return json(await node.manage('GET', '/api/v1/mirror'));
}

function reaches(edge: SingleNode, revision: number): Promise<void> {
  return until('the edge has the revision', async () => ((await status(edge))['revision'] as number) >= revision);
}

function becomes(edge: SingleNode, state: string): Promise<void> {
  return until(`the edge is ${state}`, async () => (await status(edge))['state'] === state);
}

/** The first `count` changes of a watch, each as type, key and revision. */
async function changes(node: SingleNode, options: WatchOptions, count: number): Promise<string[]> {
  const client = new CairnClient({ endpoints: [node.endpoint] });
  const found: string[] = [];
  try {
    for await (const { type, key, revision } of client.watch({ ...options, signal: AbortSignal.timeout(TIMEOUT_MS) })) {
      if (type !== 'progress' && found.push(`${type} ${key} ${revision}`) === count) break;
    }
  } finally {
    await client.close();
  }
  return found;
}

test('an edge follows its prefixes', async (t) => {
  const edgeFlags = ['--mirror-prefix', 'config/,flags/', '--memtable-size-mb', '1', '--request-timeout', '3s'];
  const { source, edge, link } = await startSourceAndEdge(t, edgeFlags);

  await t.test('a stale read has the value and the revision of the source, and says how old it may be', async () => {
    const revision = await put(source, 'config/a', { size: 1 });
    await reaches(edge, revision);
    const answer = await edge.api('GET', `kv/config/a?${STALE}&minRevision=${revision}`);
    assert.deepEqual(json(answer), { key: 'config/a', value: { size: 1 }, revision });
    assert.match(String(answer.headers['x-cairn-staleness-ms']), /^\d+$/);
  });

  await t.test('a default read has the write that the source has just answered', async () => {
    for (let i = 0; i < 5; i++) {
      const revision = await put(source, 'flags/x', i);
      assert.deepEqual(json(await edge.api('GET', 'kv/flags/x')), { key: 'flags/x', value: i, revision });
    }
  });

  await t.test('other keys are not mirrored, and an absent key is not found', async () => {
    await put(source, 'orders/1', 1);
    assert.equal(refusal(await edge.api('GET', `kv/orders/1?${STALE}`)), '421 not_mirrored');
    assert.equal(refusal(await edge.api('GET', `kv/range?prefix=c&${STALE}`)), '421 not_mirrored');
    assert.equal((await edge.api('GET', `kv/config/none?${STALE}`)).status, 404);
  });

  await t.test('ranges and queries equal those of the source, also from tables', async () => {
    await inParallel(200, 16, async (i) => void (await put(source, `config/n/${i}`, { n: i, pad: 'x'.repeat(8000) })));
    await reaches(edge, json(await source.api('DELETE', 'kv/config/n/7'))['revision'] as number);
    await until('the edge has a table', () => readdirSync(join(edge.dataDir, 'tables')).length > 0);
    assert.deepEqual(await items(edge, `prefix=config/&${STALE}`), await items(source, 'prefix=config/'));
    const query = { prefix: 'config/n/', filter: { n: { $lt: 10 } } };
    const found = json(await edge.api('POST', 'query', query))['items'] as unknown[];
    assert.equal(found.length, 9);
    assert.deepEqual(found, json(await source.api('POST', 'query', query))['items']);
  });

  await t.test('a watch of the edge resumes at the source, and the other way round', async () => {
    const since = await put(source, 'flags/w', 0);
    await reaches(edge, since);
    const atEdge = changes(edge, { prefix: 'flags/', since }, 2);
    const [first, second] = [await put(source, 'flags/w', 1), await put(source, 'flags/v', 2)];
    assert.deepEqual(await atEdge, [`put flags/w ${first}`, `put flags/v ${second}`]);
    const third = json(await source.api('DELETE', 'kv/flags/w'))['revision'] as number;
    for (const node of [source, edge]) {
      assert.deepEqual(await changes(node, { prefix: 'flags/', since: second }, 1), [`delete flags/w ${third}`]);
    }
  });

  await t.test('writes go to the source, and a change of schemas is refused', async () => {
    const revision = await put(edge, 'config/b', 'from the edge');
    assert.deepEqual(json(await source.api('GET', 'kv/config/b')), {
      key: 'config/b',
      value: 'from the edge',
      revision,
    });
    const compare = [{ key: 'config/b', revision }];
    const txn = {
      compare,
      success: [
        { op: 'increment', key: 'flags/count' },
        { op: 'delete', key: 'config/b' },
      ],
    };
    assert.equal(json(await edge.api('POST', 'kv/txn', txn))['succeeded'], true);
    assert.equal(json(await edge.api('POST', 'kv/txn', txn))['succeeded'], false);
    assert.equal(json(await source.api('GET', 'kv/flags/count'))['value'], 1);
    assert.equal(refusal(await edge.api('PUT', 'schemas/config%2F', { type: 'object' })), '409 read_only');
  });

  await t.test('offline it serves stale reads, also after a crash, and queues no write', async () => {
    await reaches(edge, await put(source, 'flags/x', 'before'));
    const before = await items(source, 'prefix=flags/');
    link.cut();
    const later = await put(source, 'flags/x', 'later');
    await becomes(edge, 'offline');
    const refused = await Promise.all([edge.api('GET', 'kv/flags/x'), edge.api('PUT', 'kv/flags/lost', { value: 1 })]);
    assert.deepEqual(
      refused.map(({ status: code }) => code),
      [503, 503],
    );
    await edge.kill();
    await (await edge.start()).ready();
    assert.deepEqual(await items(edge, `prefix=flags/&${STALE}`), before);
    link.heal();
    await reaches(edge, later);
    assert.equal(json(await edge.api('GET', `kv/flags/x?${STALE}`))['value'], 'later');
    assert.equal((await source.api('GET', 'kv/flags/lost')).status, 404);
  });

  await t.test('it takes other prefixes in the same data directory', async () => {
    await put(source, 'added/1', 1);
    await reaches(edge, await put(source, 'config/last', 1));
    await edge.kill();
    edge.flags = ['--mirror-from', link.address, '--mirror-prefix', 'added/'];
    await edge.start();
    await until('the edge has the prefix', async () => String((await status(edge))['prefixes']) === 'added/');
    assert.deepEqual(await items(edge, `prefix=added/&${STALE}`), await items(source, 'prefix=added/'));
    assert.equal(refusal(await edge.api('GET', 'kv/config/last')), '421 not_mirrored');
  });
});

test('an edge that was away', async (t) => {
  const edgeFlags = ['--mirror-prefix', 'a/', '--mirror-max-staleness', '2s'];
  const { source, edge, link } = await startSourceAndEdge(t, edgeFlags, ['--history-window', '1s']);
  let mark = 0;
  for (const key of ['a/kept', 'a/changed', 'a/deleted']) mark = await put(source, key, 'old');
  await reaches(edge, mark);

  await t.test('refuses reads beyond its limit, and catches up when the history is gone', async () => {
    link.cut();
    await put(source, 'a/changed', 'new');
    await source.api('DELETE', 'kv/a/deleted');
    const missed = await put(source, 'a/added', 'new');
    await until('the edge is too stale', async () => (await edge.api('GET', `kv/a/kept?${STALE}`)).status === 503);
    assert.equal((await edge.api('GET', `kv/a/kept?at=${mark}`)).status, 503);
    await until('the source has dropped the history', async () => {
      await put(source, 'other', 1);
      json(await source.manage('POST', '/api/v1/compact'));
      return (await source.api('GET', `kv/range?prefix=a/&at=${missed}`)).status === 410;
    });
    link.heal();
    await reaches(edge, missed);
    assert.deepEqual(await items(edge, 'prefix=a/'), await items(source, 'prefix=a/'));
    assert.equal(refusal(await edge.api('GET', `watch?prefix=a/&since=${mark}`)), '410 history_gone');
  });

  await t.test('is diverged from a source that was built again, and keeps its data', async () => {
    const before = await items(source, 'prefix=a/');
    await source.kill();
    rmSync(source.dataDir, { recursive: true });
    await (await source.start()).ready();
    await put(source, 'a/kept', 'of another history');
    link.targetPort = source.server.clientPort;
    await becomes(edge, 'diverged');
    await edge.kill();
    await edge.start(['--mirror-max-staleness', 'none']);
    await becomes(edge, 'diverged');
    assert.equal((await edge.manage('GET', '/readyz')).status, 503);
    assert.deepEqual(await items(edge, `prefix=a/&${STALE}`), before);
  });
});

test('an edge of a source with users and TLS', async (t) => {
  const certificates = await CertificateFolder.make(t, '127.0.0.1', ['n1']);
  const tls = ['--tls-cert', certificates.file('node-n1.crt'), '--tls-key', certificates.file('node-n1.key')];
  const source = await (await new SingleNode(t, ['--partitions', '4', ...tls], certificates.agent()).start()).ready();
  const auth = async (method: string, path: string, body?: object): Promise<string> =>
    json(await source.manage(method, `/api/v1/auth${path}`, body))['token'] as string;
  const root = { user: 'root', password: 'correct horse' };
  source.token = readFileSync(join(source.dataDir, 'admin-token'), 'utf8').trim();
  await auth('POST', '/init', root);
  source.token = json(await source.api('POST', 'auth/login', root))['token'] as string;
  await auth('PUT', '', { enabled: true });
  const tokenOf = async (user: string, allow: readonly object[]): Promise<string> => {
    await auth('PUT', `/roles/${user}`, { allow });
    await auth('PUT', `/users/${user}`, { roles: [user] });
    return auth('POST', '/tokens', { user });
  };
  const ann = await tokenOf('ann', [{ prefix: 'a/ann/', rights: ['read', 'write'] }]);
  const bob = await tokenOf('bob', [{ prefix: 'a/', rights: ['read'] }]);
  const own = await tokenOf('edge', [{ cluster: ['mirror'] }, { prefix: 'a/', rights: ['read', 'write'] }]);
  await put(source, 'a/secret', 1);
  const tokenFile = join(temporaryDirectory(t), 'token');
  const edge = new SingleNode(t, ['--mirror-from', source.endpoint, '--mirror-ca', certificates.file('ca.crt')]);
  edge.token = source.token;
  const logs = (reason: RegExp): Promise<void> =>
    until(`the edge logs ${reason}`, () => edge.server.lines.some((line) => reason.test(line)));

  await t.test('names the option that its first start lacks', async () => {
    await edge.start();
    await logs(/the source refuses this mirror: [\d.:]+: it requires a token. Pass --mirror-token-file/);
    await edge.kill();
    writeFileSync(tokenFile, 'no-token');
    await edge.start(['--mirror-token-file', tokenFile]);
    await logs(/the source refuses this mirror: [\d.:]+: it rejected the token in --mirror-token-file/);
    writeFileSync(tokenFile, own);
    await logs(/the source refuses this mirror: user .* is not allowed to read all keys.* --mirror-prefix/);
    await edge.kill();
  });

  await t.test('follows only with the right to, and takes other prefixes and a new token', async () => {
    writeFileSync(tokenFile, bob);
    await edge.start(['--mirror-token-file', tokenFile, '--mirror-prefix', 'a/']);
    await logs(/the source refuses this mirror: .*bob.* the right \\"mirror\\". Add that right/);
    assert.equal((await edge.manage('GET', '/readyz')).status, 503);
    const hasLoggedReady = (): boolean => edge.server.lines.some((line) => line.includes('"msg":"ready"'));
    assert.equal(hasLoggedReady(), false);
    writeFileSync(tokenFile, `${own}\n`);
    await until('the edge logs that it is ready', hasLoggedReady);
    assert.equal((await edge.manage('GET', '/readyz')).status, 200);
  });

  await t.test('lets each user do what the source would', async () => {
    const statusOf = async (token: string, method: string, key: string): Promise<number> =>
      (await edge.api(method, `kv/${key}`, method === 'PUT' ? { value: 1 } : undefined, token)).status;
    assert.equal(await statusOf('', 'GET', `a/secret?${STALE}`), 401);
    assert.equal(await statusOf(ann, 'GET', `a/secret?${STALE}`), 403);
    assert.equal(await statusOf(bob, 'GET', `a/secret?${STALE}`), 200);
    assert.equal(await statusOf(bob, 'PUT', 'a/ann/1'), 403);
    assert.equal(await statusOf(ann, 'PUT', 'a/ann/1'), 200);
    await auth('DELETE', '/users/bob');
    await until('the edge refuses bob', async () => (await statusOf(bob, 'GET', `a/secret?${STALE}`)) === 401);
  });

  await t.test('signs no token, and has no hash of a password', async () => {
    assert.equal(refusal(await edge.api('POST', 'auth/login', root)), '409 read_only');
    assert.equal(refusal(await edge.manage('POST', '/api/v1/auth/tokens', { user: 'ann' })), '409 read_only');
    const logHas = ({ dataDir }: SingleNode, text: string): boolean =>
      readdirSync(join(dataDir, 'log')).some((name) => readFileSync(join(dataDir, 'log', name)).includes(text));
    for (const text of ['$argon2id$', '"seed":"']) {
      assert.deepEqual([logHas(source, text), logHas(edge, text)], [true, false], text);
    }
  });

  await t.test('gets an added prefix when its role has got the right that the error names', async () => {
    await edge.kill();
    await edge.start(['--mirror-token-file', tokenFile, '--mirror-prefix', 'a/,b/']);
    await logs(/is not allowed to read.* Add that right/);
    assert.equal((await edge.api('GET', `kv/a/secret?${STALE}`)).status, 200);
    await auth('PUT', '/roles/edge', { allow: [{ cluster: ['mirror'] }, { prefix: '', rights: ['read'] }] });
    await until('the edge serves the prefix', async () => (await edge.api('GET', `kv/b/1?${STALE}`)).status === 404);
  });
});

test('linearizable reads at an edge wait while its source splits', { timeout: TIMEOUT_MS }, async (t) => {
  const { source, edge } = await startSourceAndEdge(t);
  await put(source, 'a', 1);
  json(await source.manage('POST', '/api/v1/cluster/split', { partitions: 8 }));
  const sessions = (): number => edge.server.lines.filter((line) => line.includes('follows its source')).length;
  while (sessions() < 2) assert.equal(json(await edge.api('GET', 'kv/a'))['value'], 1);
  assert.equal(json(await source.manage('GET', '/api/v1/cluster/split'))['partitions'], 8);
});
