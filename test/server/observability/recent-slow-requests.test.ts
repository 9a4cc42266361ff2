import assert from 'node:assert/strict';
import test from 'node:test';
import { RecentSlowRequests, type SlowRequest } from '../../../src/server/observability/slow-requests.ts';

test('the last hundred slow requests are kept, the newest first, and all reach the log', () => {
  const logged: SlowRequest[] = [];
  let nowMs = 0;
  const recent = new RecentSlowRequests(
    { thresholdMs: 1000, report: (request) => logged.push(request) },
    { wallMs: () => nowMs },
  );
  assert.deepEqual([recent.thresholdMs, recent.items], [1000, []]);
  const unnamed = { user: undefined, address: '', details: { key: null, prefix: null, read: null } };
  const http = { ...unnamed, protocol: 'http', kind: 'put', partition: 7, durationMs: 1234.5, outcome: 200 } as const;
  for (; nowMs < 250; nowMs++) recent.report({ ...http, requestId: String(nowMs) });
  recent.report({
    protocol: 'tcp',
    kind: 'batch',
    partition: -1,
    durationMs: 2000,
    outcome: 'overloaded',
    requestId: 'x',
    user: 'ann',
    address: '10.0.0.7',
    details: { key: Uint8Array.of(0xff), prefix: null, read: null },
  });
  assert.equal(logged.length, 251);
  const { items } = recent;
  assert.equal(items.length, 100);
  const at = '1970-01-01T00:00:00.250Z';
  const tcp = { at, protocol: 'tcp', kind: 'batch', durationMs: 2000, status: 'overloaded', partition: null };
  assert.deepEqual(items[0], { ...tcp, requestId: 'x', user: 'ann', address: '10.0.0.7', keyBase64: '/w==' });
  const put = { protocol: 'http', kind: 'put', durationMs: 1235, status: 200, partition: 7 };
  assert.deepEqual(items[1], { ...put, at: '1970-01-01T00:00:00.249Z', requestId: '249' });
  assert.deepEqual(
    items.slice(1).map(({ requestId }) => Number(requestId)),
    Array.from({ length: 99 }, (_, i) => 249 - i),
  );
});
