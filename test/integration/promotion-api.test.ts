import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MirrorStatusJson } from '../../src/base/mirror-json.ts';
import type { PromotionJson } from '../../src/base/promotion-json.ts';
import type { Answer } from './http-call.ts';
import { startSourceAndEdge } from './mirror-processes.ts';

const PROMOTE = '/api/v1/mirror/promote';

test('the management port lists, forgets and promotes a standby', async (t) => {
  const { source, edge: standby, link } = await startSourceAndEdge(t, ['--standby', 'us', '--partitions', '2']);
  const answer = async <T>(call: Promise<Answer>, status: number): Promise<T> => {
    const { status: found, body: text } = await call;
    assert.equal(found, status, text);
    return JSON.parse(text) as T;
  };
  const codeOf = async (call: Promise<Answer>, status: number): Promise<string> =>
    (await answer<{ code: string }>(call, status)).code;
  const { standbys } = await answer<MirrorStatusJson>(source.manage('GET', '/api/v1/mirror'), 200);
  assert.deepEqual(
    standbys?.map(({ name }) => name),
    ['us'],
  );

  assert.equal(await codeOf(source.manage('POST', PROMOTE), 409), 'mirror_refused');
  for (const body of [{ force: 'yes' }, { forced: true }, []]) await answer(standby.manage('POST', PROMOTE, body), 400);
  assert.equal(await codeOf(source.manage('DELETE', '/api/v1/mirror/standbys/eu'), 404), 'name_not_found');
  const change = { prefix: 'b', filter: {}, patch: [{ op: 'add', path: '/-', value: 1 }] };
  const dryRun = standby.api('POST', 'query/patch', { ...change, dryRun: true });
  const { runId } = await answer<{ runId: string }>(dryRun, 200);
  link.cut();
  assert.deepEqual(await answer(source.manage('DELETE', '/api/v1/mirror/standbys/us'), 200), { name: 'us' });
  link.heal();

  const written = await source.api('PUT', 'kv/a', { value: 1 });
  const promotion = await answer<PromotionJson>(standby.manage('POST', PROMOTE), 200);
  assert.equal(promotion.forced, false);
  assert.ok(promotion.revision >= (JSON.parse(written.body) as { revision: number }).revision);
  assert.deepEqual(await answer(standby.manage('POST', PROMOTE, { force: true }), 200), promotion);
  assert.equal((await answer<{ value: number }>(standby.api('GET', 'kv/a'), 200)).value, 1);
  // The records of that run would have stayed at the source.
  assert.equal(await codeOf(standby.api('POST', 'query/patch', { ...change, runId }), 400), 'invalid_query');
  const next = await answer<{ revision: number }>(standby.api('PUT', 'kv/a', { value: 2 }), 200);
  assert.ok(next.revision >= promotion.firstRevision);
  await answer(source.api('PUT', 'kv/a', { value: 3 }), 503);
});
