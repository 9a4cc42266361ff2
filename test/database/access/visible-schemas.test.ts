import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startFixture } from '../../server/api/http/http-fixture.ts';
import { peopledAccess } from './memory-access.ts';

test('a user sees only the schemas of prefixes under which it may read or write', async (t) => {
  const access = peopledAccess();
  const allow = [{ prefix: 'orders/', rights: ['read'] } as const, { key: 'inbox/ann', rights: ['write'] } as const];
  access.apply({ what: 'role', role: { name: 'clerk', allow } });
  const fixture = await startFixture(t, { access: access.known });
  const call = async (user: string, path: string, init: RequestInit = {}): Promise<Record<string, unknown>> => {
    const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${access.tokenOf(user)}` };
    const answer = await fixture.fetch(`/api/v1/schemas${path}`, { headers, ...init });
    return (await answer.json()) as Record<string, unknown>;
  };
  const listOf = async (user: string): Promise<string[]> =>
    ((await call(user, ''))['items'] as { prefix: string }[]).map(({ prefix }) => prefix);
  const prefixes = ['inbox', 'orders', 'orders/eu', 'salary'];
  for (const prefix of prefixes) await call('root', `/${encodeURIComponent(prefix)}`, { method: 'PUT', body: '{}' });

  assert.deepEqual([await listOf('root'), await listOf('ann')], [prefixes, prefixes.slice(0, 3)]);
  assert.equal((await call('ann', '/orders'))['prefix'], 'orders');
  for (const prefix of ['salary', 'salary2']) {
    assert.equal((await call('ann', `/${prefix}`))['detail'], `there is no schema for "${prefix}"`);
  }
});
