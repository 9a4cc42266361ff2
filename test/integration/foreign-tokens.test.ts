import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { IssuerKey, startJwksServer } from '../database/access/jwks-server.ts';
import { AUDIENCE, ISSUER } from '../database/access/strange-tokens.ts';
import { Cluster } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const NAMES = ['n1', 'n2'];
const KEYS = Array.from({ length: 16 }, (_, i) => `orders/${i}`);

test('tokens of another issuer in a cluster where each partition is on one of two nodes', async (t) => {
  const [first, second] = [new IssuerKey('first'), new IssuerKey('second')];
  const jwks = await startJwksServer(t, first);
  const directory = temporaryDirectory(t);
  const cluster = await Cluster.start(directory, { members: NAMES, started: [], partitions: 8 });
  afterwards(t, () => cluster.stopAll());
  const settings = (name: string): Record<string, string> => ({
    CAIRN_REPLICATION_FACTOR: '1',
    CAIRN_AUDIT_LOG: join(directory, `${name}.audit`),
    CAIRN_JWT_KEYS: jwks.url,
    CAIRN_JWT_ISSUER: ISSUER,
    CAIRN_JWT_AUDIENCE: AUDIENCE,
    CAIRN_JWT_ROLES_CLAIM: 'realm_access.roles',
  });
  await Promise.all(NAMES.map((name) => cluster.startNode(name, settings(name))));
  for (const name of NAMES) {
    await until('the node is ready', async () => {
      const url = `http://${cluster.host}:${cluster.servers.get(name)!.managementPort}/readyz`;
      return (await fetch(url)).ok;
    });
    assert.equal((await cluster.call(name, 'PUT', '/api/v1/kv/a', '{"value":0}')).status, 401);
  }
  /** Resolves with the body of an answer that is a success. */
  const send = async (name: string, token: string, call: string, body?: object, headers = {}): Promise<string> => {
    const [method = '', path = ''] = call.split(' ');
    const answer = await fetch(`http://${cluster.host}:${cluster.servers.get(name)!.managementPort}/api/v1${path}`, {
      method,
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...headers },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    assert.ok(answer.ok, `${call}: ${text}`);
    return text;
  };
  const adminToken = readFileSync(join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
  await send('n1', adminToken, 'POST /auth/init', { user: 'root', password: 'correct horse' });
  const sub = `${'s '.repeat(127)}x`;
  const tokenOf = (key: IssuerKey, ...roles: string[]): string => key.token({ sub, realm_access: { roles } });

  await t.test('a claim makes an administrator on both nodes', async () => {
    const admin = tokenOf(first, 'admin');
    const allow = [{ prefix: 'orders/', rights: ['read', 'write'] }];
    for (const name of NAMES) {
      await until('the node knows the rights', () => send(name, admin, 'GET /auth/roles').then(Boolean, () => false));
      await send(name, admin, `PUT /auth/roles/of-${name}`, { allow });
    }
    assert.match(await send('n1', admin, 'GET /auth'), /"enabled":true/);
    assert.deepEqual(
      (JSON.parse(await send('n2', tokenOf(first, 'of-n1'), 'GET /auth')) as { allow: unknown }).allow,
      allow,
    );
  });

  const clientOf = (token: string): CairnClient => {
    const client = new CairnClient({ endpoints: [cluster.endpoint('n1')], routing: false, token });
    afterwards(t, () => client.close());
    return client;
  };
  const clerk = clientOf(tokenOf(first, 'of-n1'));

  await t.test('its roles hold for all that is forwarded', async () => {
    const token = tokenOf(first, 'of-n1');
    for (const key of KEYS) {
      await clerk.put(key, 1);
      assert.equal((await clerk.get(key))?.value, 1);
      await send('n1', token, `GET /kv/${key}?versions=true`);
    }
    await clerk.transaction(async (tx) => {
      for (const key of KEYS) tx.put(key, Number((await tx.get(key))?.value) + 1);
    });
    await clerk.batch(KEYS.map((key) => ({ put: key, value: 3 })));
    const { items } = JSON.parse(await send('n1', token, 'GET /kv/range?prefix=orders/')) as {
      items: { value: number }[];
    };
    assert.deepEqual(
      items.map(({ value }) => value),
      KEYS.map(() => 3),
    );
    await assert.rejects(clerk.put('other', 1), { code: 'forbidden' });
  });

  await t.test('an idempotency key belongs to the user, whatever node and roles the request comes with', async () => {
    const headers = { 'idempotency-key': 'k'.repeat(255) };
    const body = Object.fromEntries(KEYS.map((key) => [key, 4]));
    const answers = [];
    for (const name of NAMES)
      answers.push(await send(name, tokenOf(first, `of-${name}`), 'POST /kv/batch', body, headers));
    assert.equal(answers[1], answers[0]);
  });

  await t.test('a user with a sub of 255 characters can be stored, and the audit log has the whole name', async () => {
    const name = `${ISSUER}#${sub}`;
    await send('n1', tokenOf(first, 'admin'), `PUT /auth/users/${encodeURIComponent(name)}`, { roles: ['of-n1'] });
    await send('n1', tokenOf(first), 'GET /kv/orders/1');
    const recorded = (): string | undefined =>
      readFileSync(join(directory, 'n1.audit'), 'utf8')
        .split('\n')
        .find((line) => line.includes('PUT /api/v1/auth/users/') && line.endsWith('}'));
    await until('the request is recorded', () => recorded() !== undefined);
    const line = JSON.parse(recorded()!) as { user: string; name: string };
    assert.deepEqual([line.user, line.name], [name, name]);
  });

  await t.test('a client with a new key gets in, and an open connection with the withdrawn one ends', async () => {
    jwks.body = { keys: [second.jwk] };
    assert.equal((await clientOf(tokenOf(second)).get('orders/1'))?.value, 4);
    await until('the old token is refused', () =>
      clerk.get('orders/1').then(
        () => false,
        () => true,
      ),
    );
    await assert.rejects(clerk.get('orders/1'), /withdrawn the key/);
  });
});
