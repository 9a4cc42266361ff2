import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { until } from '../integration/data-directory.ts';
import type { Nodes } from './nodes.ts';

export interface Users {
  /** Of `admin`, who may do everything. */
  readonly adminToken: string;
  /** Of `ann`, who may read the keys that begin with `table:`. */
  readonly annToken: string;
  readonly revokedToken: string;
  /** The answers to GET /auth/users, /auth/roles and /auth/tokens. */
  readonly lists: Readonly<Record<'users' | 'roles' | 'tokens', unknown>>;
}

const PASSWORD = 'only a password of tests';

/** Makes the first administrator, with rights on all keys, and logs `nodes` in. */
export async function initAdmin(nodes: Nodes): Promise<void> {
  const body = { user: 'admin', password: PASSWORD };
  const proof = fs.readFileSync(join(nodes.directory('n1'), 'admin-token'), 'utf8').trim();
  // If the first answer is lost, the second is a refusal. The login shows whether it has worked.
  await nodes.call('management', 'POST', '/auth/init', { body, headers: { authorization: `Bearer ${proof}` } });
  nodes.token = await logIn(nodes, 'admin');
  const { roles } = await nodes.ask<{ roles: string[] }>('management', 'GET', '/auth/users/admin');
  const allow = [{ prefix: '', rights: ['read', 'write'] }];
  await nodes.ask('management', 'PUT', '/auth/roles/owner', { body: { allow } });
  await nodes.ask('management', 'PUT', '/auth/users/admin', { body: { roles: [...roles, 'owner'] } });
}

/** Makes users, roles and tokens, and turns authentication on. */
export async function writeUsers(nodes: Nodes): Promise<Users> {
  const change = <T>(method: string, path: string, body?: object): Promise<T> =>
    nodes.ask<T>('management', method, `/auth${path}`, { body });
  const tokenOf = (user: string): Promise<{ id: string; token: string }> => change('POST', '/tokens', { user });
  await initAdmin(nodes);
  await change('PUT', '/roles/clerk', { allow: [{ prefix: 'table:', rights: ['read'] }], rateLimit: '5000/s' });
  await change('PUT', '/users/ann', { password: PASSWORD, roles: ['clerk'] });
  const [admin, ann, revoked] = [await tokenOf('admin'), await tokenOf('ann'), await tokenOf('ann')];
  await nodes.call('management', 'DELETE', `/auth/tokens/${revoked.id}`);
  // It is refused while a node does not answer.
  await until('authentication is on', async () => {
    return (await nodes.call('management', 'PUT', '/auth', { body: { enabled: true } })).status === 200;
  });
  nodes.token = admin.token;
  return { adminToken: admin.token, annToken: ann.token, revokedToken: revoked.token, lists: await readLists(nodes) };
}

export async function checkUsers(nodes: Nodes, users: Users): Promise<void> {
  assert.deepEqual(storedPart(await readLists(nodes)), storedPart(users.lists));
  const login = await logIn(nodes, 'ann');
  for (const node of nodes.names) {
    const statusOf = async (token: string, key: string): Promise<number> => {
      const headers = { authorization: token === '' ? '' : `Bearer ${token}` };
      return (await nodes.call('http', 'GET', `/kv/${key}`, { node, headers })).status;
    };
    const found = {
      token: await statusOf(users.annToken, 'table:object'),
      password: await statusOf(login, 'table:object'),
      withoutRight: await statusOf(users.annToken, 'log:object'),
      revoked: await statusOf(users.revokedToken, 'table:object'),
      stranger: await statusOf('', 'table:object'),
    };
    assert.deepEqual(found, { token: 200, password: 200, withoutRight: 403, revoked: 401, stranger: 401 });
  }
}

/** A backup has users, roles and passwords, and no tokens. */
export async function checkRestoredUsers(nodes: Nodes, { lists }: Users): Promise<void> {
  assert.deepEqual(await readLists(nodes), { ...lists, tokens: { items: [] } });
  await logIn(nodes, 'ann');
}

/** A token's `state` is computed for each response, and only from 0.7.0 on. */
function storedPart(lists: Users['lists']): Users['lists'] {
  const { items } = lists.tokens as { items: { state?: string }[] };
  return { ...lists, tokens: items.map(({ state: _, ...stored }) => stored) };
}

async function logIn(nodes: Nodes, user: string): Promise<string> {
  const body = { user, password: PASSWORD };
  return (await nodes.ask<{ token: string }>('http', 'POST', '/auth/login', { body })).token;
}

async function readLists(nodes: Nodes): Promise<Users['lists']> {
  // Earlier releases send no ETags, and a restore changes those of users.
  const list = async (name: string): Promise<unknown> => {
    const { items } = await nodes.ask<{ items: unknown }>('management', 'GET', `/auth/${name}`);
    return { items };
  };
  return { users: await list('users'), roles: await list('roles'), tokens: await list('tokens') };
}
