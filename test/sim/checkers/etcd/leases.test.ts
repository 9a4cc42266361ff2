import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommittedEntry } from '../../../../sim/checkers/etcd/timeline.ts';
import { ATTACHMENTS } from '../../../../src/storage/lsm/row-key.ts';
import { call, check, created, entry, put, response, row, rowOf } from './histories.ts';

const EARLY = { rule: 'leases-last-their-ttl' };
const TOGETHER = { rule: 'keys-end-with-their-lease' };
const LEASE = row('leases{etcd}0000000000000007', '{"ttl":2}');
const KEY = rowOf({ ...created('a', 200), lease: 7n });
const ATTACHMENT = { ...row('\0\0\0\0\0\0\0\x07digest', '{etcd}a'), namespace: ATTACHMENTS };
const LOG = [entry(100, LEASE), entry(200, KEY, ATTACHMENT)];
const GRANT = { kind: 'grant', id: 7n, ttlSeconds: 2 } as const;
const KEEP_ALIVE = { kind: 'keep-alive', id: 7n } as const;
const CALLS = [call(GRANT), call(put('a', 7n))];

function deletion(atMs: number, rows = [LEASE, KEY, ATTACHMENT]): CommittedEntry {
  return entry(atMs, ...rows.map((each) => ({ ...each, payload: null })));
}

test('a lease that ends before its ttl is reported, unless a client has revoked it', () => {
  check([...LOG, deletion(2100)], CALLS);
  check([...LOG, deletion(2099)], [...CALLS, call({ kind: 'revoke', id: 7n })]);
  assert.throws(() => check([...LOG, deletion(2099)], CALLS), EARLY);
});

test('a clock that runs twice as fast may halve the ttl', () => {
  check([...LOG, deletion(1100)], CALLS, 2);
  assert.throws(() => check([...LOG, deletion(1099)], CALLS, 2), EARLY);
});

test('only an acknowledged keep-alive must extend a lease', () => {
  const renewal = call(KEEP_ALIVE, response(200, { ttlSeconds: 2 }), { sentMs: 1000 });
  check([...LOG, deletion(3000)], [...CALLS, renewal]);
  check([...LOG, deletion(2999)], [...CALLS, { ...renewal, outcome: { kind: 'unknown' } }]);
  assert.throws(() => check([...LOG, deletion(2999)], [...CALLS, renewal]), EARLY);
});

test('a lease that inherits the deadline of an earlier lease with its id is reported', () => {
  const log = [...LOG, deletion(1000), entry(1500, LEASE)];
  const calls = [...CALLS, call({ kind: 'revoke', id: 7n }), call(GRANT)];
  check([...log, deletion(3500, [LEASE])], calls);
  assert.throws(() => check([...log, deletion(2100, [LEASE])], calls), EARLY);
});

test('a keep-alive must succeed exactly while its lease exists', () => {
  const late = call(KEEP_ALIVE, response(2100, { ttlSeconds: 2 }));
  const missed = call(KEEP_ALIVE, { kind: 'rejected', reason: 'lease_not_found' }, { floor: 100, ceiling: 200 });
  for (const wrong of [late, missed]) {
    assert.throws(() => check([...LOG, deletion(2100)], [...CALLS, wrong]), /etcd-responses-match-their-revision/);
  }
});

test('a key or an attachment that outlives its lease is reported (rule keys-end-with-their-lease)', () => {
  assert.throws(() => check([...LOG, deletion(2100, [LEASE])], CALLS), TOGETHER);
  assert.throws(() => check([...LOG, deletion(2100, [LEASE, KEY])], CALLS), TOGETHER);
});

test('a leased key without an attachment is reported', () => {
  assert.throws(() => check([entry(100, LEASE), entry(200, KEY)], CALLS), TOGETHER);
});
