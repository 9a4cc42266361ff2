// Watches, exports, cursors, the streams of mirrors and triggers outlive the request that began them.
// Each must end when its user loses the right, in whichever way that happens.

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { IssuerKey } from '../database/access/jwks-server.ts';
import { AUDIENCE, ISSUER } from '../database/access/strange-tokens.ts';
import { bytes, RawClient } from '../server/api/binary/harness.ts';
import { startPluginNode, type PluginNode } from '../plugins/runtime/start-plugin-node.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const PLUGIN = `export default (plugin) => plugin.trigger('log', { prefix: 'k' }, (changes) => {
  for (const { key } of changes) plugin.log.warn('the trigger got ' + key);
});`;
const OTHER_RIGHTS = [
  { cluster: ['mirror'] },
  { prefix: 'triggers/', rights: ['read', 'write'] },
  { prefix: 'lock', rights: ['read', 'write'] },
];
const REFUSED = /unauthenticated|forbidden/;

/** Begins to read the prefix `k`. The result goes on reading, and resolves with how that has ended. */
type Reader = (node: PluginNode, token: string, t: TestContext) => Promise<() => Promise<string>>;

async function errorOf(client: RawClient): Promise<string> {
  for (;;) {
    client.send({ id: 4, rangeMore: { rangeId: 2, credits: 1 } });
    const answer = (await client.next())!;
    if (answer.error) return answer.error.code!;
  }
}

async function followAs(
  mirror: { prefixes: string[]; standby?: string },
  node: PluginNode,
  token: string,
  t: TestContext,
): ReturnType<Reader> {
  const client = await RawClient.open(t, node.clientPort, token);
  client.send({ id: 3, mirror: { ...mirror, beat: {} } });
  const historyId = (await client.next())!.mirror!.pulse!.historyId!;
  client.send({ id: 2, mirror: { ...mirror, historyId, follow: { isCopy: true, storesEtcd: true, credits: 1 } } });
  assert.ifError((await client.next())!.error);
  return () => errorOf(client);
}

const READERS: Readonly<Record<string, Reader>> = {
  async watch(node, token) {
    const events = node.client(token).watch({ prefix: 'k', progress: true })[Symbol.asyncIterator]();
    await events.next();
    const drain = async (): Promise<string> =>
      (await events.next()).value?.type === 'progress' ? drain() : 'a change';
    return () => drain().catch((error: unknown) => (error as { code: string }).code);
  },
  async httpWatch({ host, httpPort }, token) {
    const headers = { authorization: `Bearer ${token}` };
    const answer = await fetch(`http://${host}:${httpPort}/api/v1/watch?prefix=k`, { headers });
    assert.equal(answer.status, 200);
    return () => answer.text();
  },
  async rangeCursor(node, token) {
    const path = '/api/v1/kv/range?prefix=k&limit=1';
    const { cursor } = (await node.http<{ cursor: string }>('GET', path, undefined, { token })).json;
    assert.ok(cursor);
    return async () => (await node.http('GET', `${path}&cursor=${cursor}`, undefined, { token })).text;
  },
  async queryCursor(node, token) {
    const query = { prefix: 'k', limit: 1 };
    const { cursor } = (await node.http('POST', '/api/v1/query', query, { token })).json;
    assert.ok(cursor);
    return async () => (await node.http('POST', '/api/v1/query', { ...query, cursor }, { token })).text;
  },
  async export(node, token, t) {
    const client = await RawClient.open(t, node.clientPort, token);
    client.send({ id: 2, range: { startKey: bytes('k'), endKey: bytes('l'), lines: true, credits: 1 } });
    assert.ifError((await client.next())!.error);
    return () => errorOf(client);
  },
  mirror: (node, token, t) => followAs({ prefixes: ['k'] }, node, token, t),
};

test('what outlives a request ends with the rights of its user', async (all) => {
  const directory = temporaryDirectory(all);
  const [keysFile, tokenFile] = [join(directory, 'keys.json'), join(directory, 'token')];
  const issuer = new IssuerKey('key');
  writeFileSync(keysFile, JSON.stringify({ keys: [issuer.jwk] }));
  const jwt = [
    '--jwt-keys',
    keysFile,
    '--jwt-issuer',
    ISSUER,
    '--jwt-audience',
    AUDIENCE,
    '--jwt-roles-claim',
    'roles',
  ];
  const plugins = { log: { source: PLUGIN, 'token-file': tokenFile } };
  const node = await startPluginNode({ plugins, flags: ['--partitions', '2', ...jwt], waits: false });
  afterwards(all, () => node.close());
  const admin = issuer.token({ sub: 'boss', roles: ['admin'] });
  const change = async (method: string, path: string, body?: object, token = admin): Promise<string> => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const url = `http://${node.host}:${node.managementPort}/api/v1/auth${path}`;
    const answer = await fetch(url, { method, headers, body: body ? JSON.stringify(body) : null });
    const text = await answer.text();
    assert.equal(answer.status, 200, text);
    return (JSON.parse(text) as { token: string }).token;
  };
  const firstToken = readFileSync(join(node.directory, 'data', 'admin-token'), 'utf8').trim();
  await change('POST', '/init', { user: 'root', password: 'a long enough password' }, firstToken);
  await node.untilRunning(admin);
  const writer = node.client(admin);
  // An export of these values has several pages.
  for (let i = 0; i < 4; i++) await writer.put(`k${i}`, 'x'.repeat(700_000));
  const allow = (): Promise<string> =>
    change('PUT', '/roles/reader', { allow: [...OTHER_RIGHTS, { prefix: 'k', rights: ['read'] }] });
  await allow();
  await change('PUT', '/users/ann', { roles: ['reader'] });
  const claimed = (jti: string): string => issuer.token({ jti, roles: ['reader'] });
  const ways: readonly (readonly [name: string, token: string, withdraw: () => Promise<unknown>])[] = [
    ['the role of a claim is narrowed', claimed('a'), () => change('PUT', '/roles/reader', { allow: OTHER_RIGHTS })],
    ['the token of another issuer is revoked', claimed('a'), () => change('DELETE', '/tokens/a')],
    ['the user is deleted', await change('POST', '/tokens', { user: 'ann' }), () => change('DELETE', '/users/ann')],
  ];
  const hasGot = (key: string): boolean => node.lines.some((line) => line.includes(`the trigger got ${key}`));

  for (const [name, token, withdraw] of ways) {
    await all.test(name, async (t) => {
      await allow();
      writeFileSync(tokenFile, token);
      // A holder whose token has ended can't release its lock, and the test need not wait for the ttl.
      await writer.deleteRange({ prefix: 'lock' });
      await writer.put(`k before ${name}`, 1);
      await until('the trigger runs', () => hasGot(`k before ${name}`));
      const readers = await Promise.all(Object.values(READERS).map((begin) => begin(node, token, t)));
      await withdraw();
      await writer.put(`k after ${name}`, 1);
      for (const [i, reader] of Object.keys(READERS).entries()) {
        const end = await readers[i]!();
        assert.ok(REFUSED.test(end) && !end.includes('k after'), `${reader}: ${end.slice(0, 200)}`);
      }
      await until('the trigger names the rights that it needs', async () => {
        const [plugin] = await node.plugins(admin);
        return plugin!.triggers[0]!.error?.includes('token-file needs read') === true;
      });
      assert.equal(hasGot(`k after ${name}`), false);
    });
  }

  await all.test("a standby's right is narrowed from standby to mirror", async (t) => {
    const grant = (right: string): Promise<string> =>
      change('PUT', '/roles/reader', { allow: [{ cluster: [right] }, { prefix: '', rights: ['read'] }] });
    await grant('standby');
    const readOn = await followAs({ prefixes: [''], standby: 'us' }, node, claimed('b'), t);
    await grant('mirror');
    assert.equal(await readOn(), 'forbidden');
  });
});
