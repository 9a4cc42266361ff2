import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, NODES } from '../../../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory } from '../../../integration/data-directory.ts';

type Headers = Readonly<Record<string, string>>;

const PASSWORD = 'correct horse';
const CREATE = { 'If-None-Match': '*' };

/** The path of each kind, and its bodies, which differ by their number. */
const KINDS: Readonly<Record<string, (number: number) => object>> = {
  'auth/roles/clerk': (number) => ({ allow: [{ prefix: `p${number}/`, rights: ['read'] }] }),
  'auth/users/ben': (number) => ({ password: `${PASSWORD} ${number}` }),
  'schemas/user:': (number) => ({ const: number }),
};

test('conditional changes of users, roles and schemas', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { partitions: 1 });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  let token = readFileSync(join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
  const call = (method: string, path: string, body?: object, headers: Headers = {}, node = 'n1'): Promise<Response> =>
    fetch(`http://${cluster.host}:${cluster.servers.get(node)!.managementPort}/api/v1/${path}`, {
      method,
      headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json', ...headers },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
  const status = async (...request: Parameters<typeof call>): Promise<number> => {
    const { ok, status: found } = await call(...request);
    // On a busy machine, a change may be answered with 202.
    return ok ? 200 : found;
  };
  const unchanged = async (path: string): Promise<Headers> => ({
    'If-Match': (await call('GET', path)).headers.get('ETag')!,
  });
  const logIn = async (user: string): Promise<string> =>
    ((await (await call('POST', 'auth/login', { user, password: PASSWORD })).json()) as { token: string }).token;
  await call('POST', 'auth/init', { user: 'ann', password: PASSWORD });
  token = await logIn('ann');

  for (const [path, bodyOf] of Object.entries(KINDS)) {
    const race = async (first: number, headers: Headers): Promise<number[]> =>
      (await Promise.all(NODES.map((node, i) => status('PUT', path, bodyOf(first + i), headers, node)))).toSorted(
        (a, b) => a - b,
      );

    await t.test(`${path}: one of the concurrent changes wins, and a deletion stays`, async () => {
      assert.deepEqual(await race(0, CREATE), [200, 412, 412]);
      const outdated = await unchanged(path);
      assert.deepEqual(await race(10, outdated), [200, 412, 412]);
      assert.equal(await status('DELETE', path, undefined, outdated), 412);
      const current = await unchanged(path);
      assert.equal(await status('DELETE', path, undefined, { 'If-Match': `W/${current['If-Match']}` }), 412);
      assert.equal(await status('DELETE', path, undefined, { 'If-Match': '7' }), 400);
      assert.equal(await status('DELETE', path, undefined, current), 200);
      assert.deepEqual(await race(20, current), [412, 412, 412]);
      assert.deepEqual(await race(30, { 'If-Match': '*' }), [412, 412, 412]);
      assert.equal(await status('GET', path), 404);
    });
  }

  await t.test('changes of different names do not conflict', async () => {
    for (const [path, bodyOf] of Object.entries(KINDS)) {
      for (const node of NODES) await call('PUT', path + node, bodyOf(0));
      const tags = await Promise.all(NODES.map((node) => unchanged(path + node)));
      const changes = NODES.map((node, i) => status('PUT', path + node, bodyOf(1), tags[i], node));
      assert.deepEqual(await Promise.all(changes), [200, 200, 200]);
    }
  });

  await t.test('a list has the ETag of each entry', async () => {
    for (const [path, name] of [
      ['auth/users', 'ann'],
      ['auth/roles', 'admin'],
    ] as const) {
      const { etags } = (await (await call('GET', path)).json()) as { etags: Headers };
      assert.deepEqual({ 'If-Match': etags[name] }, await unchanged(`${path}/${name}`));
    }
  });

  await t.test('the condition also holds for a dry run and for a user who only confirms a schema', async () => {
    await call('PUT', 'schemas/a:', { const: 1 });
    assert.equal(await status('PUT', 'schemas/a:?dryRun=true', { const: 1 }, CREATE), 412);
    await call('PUT', 'auth/roles/reader', { allow: [{ prefix: 'a:', rights: ['read'] }] });
    await call('PUT', 'auth/users/eve', { password: PASSWORD, roles: ['reader'] });
    await call('PUT', 'auth', { enabled: true });
    token = await logIn('eve');
    assert.equal(await status('PUT', 'schemas/a:', { const: 1 }, await unchanged('schemas/a:')), 200);
    assert.equal(await status('PUT', 'schemas/a:', { const: 1 }, CREATE), 412);
  });

  await t.test('a condition does not tell a plain user which names exist', async () => {
    for (const path of ['auth/users/ann', 'auth/users/nobody', 'schemas/user:n1', 'schemas/nothing']) {
      for (const headers of [CREATE, { 'If-Match': '*' }])
        assert.equal(await status('PUT', path, { roles: [] }, headers), 403);
    }
  });
});
