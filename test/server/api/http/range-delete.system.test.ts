import assert from 'node:assert/strict';
import test from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { NodeClock } from '../../../../src/platform/node-clock.ts';
import { until } from '../../../integration/data-directory.ts';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

const JSON_BODY = { 'Content-Type': 'application/json' };

/** A step also ends after some seconds, which a slow machine would reach before its last key. */
class StoppedClock extends NodeClock {
  override monotonicMs(): number {
    return 0;
  }
}

const STOPPED = { clock: new StoppedClock() };

interface Step {
  readonly deleted: number;
  readonly revision: number;
  readonly cursor?: string;
}

function post(
  fixture: Fixture,
  body: unknown,
  init: Omit<RequestInit, 'headers'> & { headers?: Record<string, string> } = {},
): Promise<Response> {
  const { headers, ...rest } = init;
  return fixture.fetch('/api/v1/kv/range/delete', {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { ...JSON_BODY, ...headers },
    ...rest,
  });
}

async function step(fixture: Fixture, body: object): Promise<Step> {
  const response = await post(fixture, body);
  assert.equal(response.status, 200, await response.clone().text());
  return (await response.json()) as Step;
}

async function count(fixture: Fixture, prefix = ''): Promise<number> {
  const response = await fixture.fetch(`/api/v1/kv/range?count=true&prefix=${prefix}`);
  return ((await response.json()) as { count: number }).count;
}

/** Keys k00000 and so on. */
async function fill(fixture: Fixture, keys: number): Promise<void> {
  for (let i = 0; i < keys; i += 5000) {
    const some = Array.from({ length: Math.min(5000, keys - i) }, (_, j) => `k${String(i + j).padStart(5, '0')}`);
    const body = JSON.stringify(Object.fromEntries(some.map((key) => [key, 1])));
    assert.equal((await fixture.fetch('/api/v1/kv/batch', { method: 'POST', body, headers: JSON_BODY })).status, 200);
  }
}

test('a prefix, a range or, if somebody says so, everything is deleted; a dry run counts the same', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  for (const key of ['a', 'tmp:1', 'tmp:2', 'x', 'y', 'z']) await fixture.put(key, 1);
  for (const [body, deleted, left] of [
    [{ prefix: 'tmp:' }, 2, 4],
    [{ prefix: 'tmp:' }, 0, 4],
    [{ startKey: 'x', endKey: 'z' }, 2, 2],
    [{ startKey: 'b', endKey: '' }, 1, 1],
    [{ prefix: '' }, 1, 0],
  ] as const) {
    assert.equal((await step(fixture, { ...body, dryRun: true })).deleted, deleted);
    const { revision, cursor, ...rest } = await step(fixture, body);
    assert.deepEqual([rest, cursor, revision > 0], [{ deleted }, undefined, true], JSON.stringify(body));
    assert.equal(await count(fixture), left);
  }
  assert.equal(fixture.service.openScans, 0);
});

test('a long range is deleted in steps. What is written after the first one began stays', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  await fill(fixture, 25_000);
  const first = await step(fixture, { prefix: 'k' });
  assert.deepEqual([first.deleted, await count(fixture)], [10_000, 15_000]);
  for (const key of ['k00001', 'k12000', 'k24999', 'k99999']) await fixture.put(key, 'new');
  fixture.service.historyFloor = first.revision + 1;
  const left = { prefix: 'k', cursor: first.cursor };
  assert.equal((await step(fixture, { ...left, dryRun: true })).deleted, 14_998);
  const second = await step(fixture, left);
  const third = await step(fixture, { prefix: 'k', cursor: second.cursor });
  assert.deepEqual([second.deleted + third.deleted, third.cursor], [14_998, undefined]);
  assert.deepEqual([second.revision, third.revision], [first.revision, first.revision]);
  assert.equal(await count(fixture), 4);
  assert.equal((await step(fixture, left)).deleted, 0, 'a step that is repeated deletes nothing new');
});

test('a key that is written between the look at it and its delete stays', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  for (const key of ['a', 'b', 'c']) await fixture.put(key, 'old');
  const { service } = fixture;
  const write = service.write.bind(service);
  let isFirst = true;
  service.write = (command, done) => {
    if (isFirst) {
      isFirst = false;
      void fixture.put('b', 'new').then(() => write(command, done));
    } else write(command, done);
  };
  assert.equal((await step(fixture, { prefix: '' })).deleted, 2);
  const { value } = (await (await fixture.fetch('/api/v1/kv/b')).json()) as { value: string };
  assert.equal(value, 'new');
});

test('with a revision only what has not changed since is deleted', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  for (const key of ['a', 'b', 'c']) await fixture.put(key, 1);
  const { revision } = await step(fixture, { prefix: '', dryRun: true });
  await fixture.put('b', 2);
  await fixture.put('d', 2);
  assert.equal((await step(fixture, { prefix: '', revision, dryRun: true })).deleted, 2);
  assert.deepEqual(await step(fixture, { prefix: '', revision }), { deleted: 2, revision });
  const future = await post(fixture, { prefix: '', revision: revision + 1_000_000 });
  assert.deepEqual([future.status, (await problemOf(future))['code']], [400, 'invalid_request']);
  assert.equal(await count(fixture), 2);
});

test('when keys can no longer be deleted, the step says how far it came, and the next one why', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  await fill(fixture, 5000);
  const { service } = fixture;
  const write = service.write.bind(service);
  let pages = 0;
  service.write = (command, done) => {
    if (++pages > 2) service.writeError = new CairnError('unavailable', 'no leader');
    write(command, done);
  };
  const { deleted, cursor } = await step(fixture, { prefix: 'k' });
  assert.equal(deleted, 2000);
  const refused = await post(fixture, { prefix: 'k', cursor });
  assert.deepEqual([refused.status, (await problemOf(refused))['code']], [503, 'unavailable']);
  service.write = write;
  service.writeError = null;
  assert.deepEqual([(await step(fixture, { prefix: 'k', cursor })).deleted, await count(fixture)], [3000, 0]);
});

test('a client that leaves ends the deletion', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  await fill(fixture, 5000);
  const { service } = fixture;
  let open = (): void => undefined;
  service.gate = new Promise((resolve) => (open = resolve));
  const leaving = new AbortController();
  const answer = post(fixture, { prefix: 'k' }, { signal: leaving.signal });
  await until('the scan is open', () => service.openScans === 1);
  leaving.abort();
  await assert.rejects(answer, { name: 'AbortError' });
  while (!/cairn_http_aborted_total 1/.test(await fixture.metrics.text())) await new Promise(setImmediate);
  open();
  await until('the scan is closed', () => service.openScans === 0);
  assert.equal(await count(fixture), 4000);
});

test('what is forgotten, unclear or wrong deletes nothing', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  for (const key of ['a', 'k1', '\ufffd']) await fixture.put(key, 1);
  const cursor = 'AAAA';
  for (const body of [
    {},
    { dryRun: false },
    { startKey: 'a' },
    { endKey: 'z' },
    { prefix: 'a', startKey: 'a', endKey: 'b' },
    { prefix: null },
    { prefix: 5 },
    { prefix: ['a'] },
    { prefix: '\ud800' },
    { prefix: 'k'.repeat(4097) },
    { startKey: 'z', endKey: 'a' },
    { prefix: '', dryRun: 'no' },
    { prefix: '', dryrun: true },
    { prefix: '', revision: 0 },
    { prefix: '', revision: 'now' },
    { prefix: '', cursor },
    { prefix: '', cursor: 1 },
    [],
    'a',
  ]) {
    const response = await post(fixture, body);
    assert.equal(response.status, 400, JSON.stringify(body));
    await problemOf(response);
  }
  for (const init of [
    { body: '{"prefix":"a","prefix":""}' },
    { body: '' },
    { headers: { 'If-Match': '"1"' } },
    { headers: { 'Idempotency-Key': 'x' } },
  ]) {
    assert.equal((await post(fixture, { prefix: '' }, init)).status, 400, JSON.stringify(init));
  }
  assert.equal(await count(fixture), 3);
});

test('a cursor is for the range that it was made for', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  await fill(fixture, 10_001);
  const { cursor } = await step(fixture, { prefix: 'k' });
  for (const body of [{ prefix: '' }, { prefix: 'k1' }, { startKey: 'k', endKey: 'l' }, { prefix: 'k', revision: 1 }]) {
    assert.equal((await problemOf(await post(fixture, { ...body, cursor })))['code'], 'invalid_cursor');
  }
  assert.equal(await count(fixture), 1);
});

test('a cursor of null begins a deletion', async (t) => {
  const fixture = await startFixture(t, STOPPED);
  await fill(fixture, 3);
  assert.equal((await step(fixture, { prefix: 'k', cursor: null })).deleted, 3);
});
