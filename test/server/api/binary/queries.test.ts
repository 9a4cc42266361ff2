import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryBudget } from '../../../../src/ports/memory-budget.ts';
import type { AuditedFields } from '../../../../src/server/observability/audit-log.ts';
import { until } from '../../../integration/data-directory.ts';
import { heldQueries } from '../held-queries.ts';
import { bytes, ManualClock, RawClient, startServer } from './harness.ts';

const json = bytes('{"prefix":"a","filter":{"name":"hidden"}}');

test('a wrong query costs only its request', async (t) => {
  const client = await RawClient.open(t, (await startServer(t)).server.port);
  const long = bytes(`{"prefix":"a"${' '.repeat(64 << 10)}}`);
  const queries = [{}, { json: bytes('{"prefix":"a","groupBy":[]}') }, { json: long }, { json, kind: 7 as never }];
  client.send(...queries.map((query, i) => ({ id: 2 + i, query })), { id: 9, ping: {} });
  const codes = (await client.take(5)).map(({ error, body }) => error?.code ?? body);
  assert.deepEqual(codes, ['invalid_json', 'invalid_query', 'too_large', 'not_implemented', 'ping']);
});

test('queries that run hold up no other request, and end with their connection', async (t) => {
  const { server, service } = await startServer(t, { maxRanges: 2, maxQueuedStreamBytes: 1, maxWaitingReads: 1 });
  const held = heldQueries(service);
  const client = await RawClient.open(t, server.port);
  client.send(...[2, 3, 6, 4].map((id) => ({ id, query: { json } })), { id: 5, ping: {} });
  assert.deepEqual(
    (await client.take(2)).map(({ id, error }) => [id, error?.code]),
    [
      [4, 'overloaded'],
      [5, undefined],
    ],
  );
  await until('both run', () => held.openPrefixes().length === 2);
  client.socket.destroy();
  await until('both have ended', () => held.openPrefixes().length === 0);
});

test('queries beyond the limit run in their order, unless they were stopped, and delay no range', async (t) => {
  const { server, service } = await startServer(t, { maxRanges: 1 });
  const held = heldQueries(service);
  const client = await RawClient.open(t, server.port);
  client.send(...[2, 3, 4, 5].map((id) => ({ id, query: { json: bytes(`{"prefix":"${id}"}`) } })));
  client.send({ id: 3, rangeStop: { rangeId: 3 } }, { id: 6, range: {} });
  assert.equal((await client.next())!.body, 'rangePage');
  assert.deepEqual(held.openPrefixes(), ['2']);
  for (const id of [2, 4, 5]) {
    (await held.next()).resolve('{}');
    const response = (await client.next())!;
    assert.deepEqual([response.id, response.body], [id, 'query']);
  }
});

test('Rule busy-nodes-queue: a query waits for memory for three timeouts, or until its client stops it', async (t) => {
  const clock = new ManualClock();
  const memory = new MemoryBudget(1 << 20, clock);
  const holders = [memory.share('response'), memory.share('response')];
  for (const holder of holders) assert.ok(holder.tryGrow(800_000));
  const { server, service } = await startServer(t, {}, undefined, { memory });
  t.mock.method(service, 'query', () => Promise.resolve(new Uint8Array(500_000)));
  const client = await RawClient.open(t, server.port);
  const patient = { json: bytes('{"prefix":"a","timeout":60}') };
  client.send({ id: 2, query: { json } }, { id: 3, query: patient }, { id: 4, query: patient });
  await until('all wait', () => memory.queues.response.length === 3);
  clock.advance(29_000);
  assert.equal(memory.queues.response.length, 3);
  clock.advance(50_000);
  const rejected = (await client.next())!;
  assert.deepEqual([rejected.id, rejected.error?.code], [2, 'overloaded']);
  client.send({ id: 3, rangeStop: { rangeId: 3 } });
  await until('the stopped query has left the queue', () => memory.queues.response.length === 1);
  for (const holder of holders) holder.release();
  const answered = (await client.next())!;
  assert.deepEqual([answered.id, answered.body], [4, 'query']);
});

test('the audit log has the prefix of a query once, and not its filter', async (t) => {
  const lines: AuditedFields[] = [];
  const audit = { record: (fields: AuditedFields) => lines.push(fields) > 0 };
  const { server, service } = await startServer(t, {}, undefined, { audit });
  const held = heldQueries(service);
  const client = await RawClient.open(t, server.port);
  client.send({ id: 2, query: { json } });
  (await held.next()).resolve('{}');
  await client.take(1);
  client.send({ id: 3, query: { json: bytes('null') } });
  await client.take(1);
  const shown = lines.slice(1).map(({ what, prefix, code }) => [what, prefix, code]);
  assert.deepEqual(shown, [
    ['query', 'a', 'ok'],
    ['query', undefined, 'invalid_query'],
  ]);
  assert.doesNotMatch(JSON.stringify(lines), /hidden/);
});
