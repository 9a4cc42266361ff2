import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { keysOf } from '../../../../src/database/commands/txn.ts';
import { RecentRefusals } from '../../../../src/database/service/routing/recent-refusals.ts';
import { JsonScanner } from '../../../../src/encoding/codec/json-scan.ts';
import { parseTxn, skimWritingTxn } from '../../../../src/server/api/http/request/txn-json.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { ManualClock } from '../binary/harness.ts';
import { startFixture } from './http-fixture.ts';

function txnText(op: string, ...keys: string[]): string {
  return JSON.stringify({ success: keys.map((key) => ({ op, key })) });
}

const FLOOD = txnText('increment', '{a}1', '{b}1');

/** The service executes all that reaches it, so each 503 comes from the check before the parser. */
async function afterRefusal(t: TestContext, extra: { busyKey?: string } = {}) {
  const access = peopledAccess();
  const { service, fetch } = await startFixture(t, { access: access.known });
  const { recentRefusals } = Object.assign(service, { recentRefusals: new RecentRefusals(new ManualClock()) });
  const txn = parseTxn(new JsonScanner(), Buffer.from(FLOOD), service.partitionCount);
  const { partition } = hashKey(Buffer.from('{a}1'), service.partitionCount);
  const respond = recentRefusals.observing(txn, partition, () => undefined);
  respond(new CairnError('overloaded', 'full', { extra: { expectedWaitMs: 4000, ...extra } }));
  async function statusOf(body: string, user = 'root', more = {}): Promise<number> {
    const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${access.tokenOf(user)}`, ...more };
    const response = await fetch('/api/v1/kv/txn', { method: 'POST', headers, body });
    const { requestId } = (await response.json()) as { requestId?: string };
    if (!response.ok) assert.equal(requestId, response.headers.get('x-request-id'));
    return response.status;
  }
  return { access, statusOf, respond };
}

test('only a transaction that would meet the full queue is rejected before it is parsed', async (t) => {
  const { statusOf, respond } = await afterRefusal(t);
  assert.deepEqual([await statusOf(FLOOD), await statusOf(FLOOD)], [503, 503]);
  assert.equal(await statusOf(txnText('increment', '{a}1', '{a}2')), 200);
  assert.equal(await statusOf(txnText('increment', '{b}1', '{a}1')), 200);
  assert.equal(await statusOf(txnText('get', '{a}1', '{b}1')), 200);
  assert.equal(await statusOf(FLOOD, 'root', { 'Idempotency-Key': 'k' }), 200);
  assert.equal(await statusOf(FLOOD.slice(0, -1)), 400);
  respond({ revision: 1 });
  assert.equal(await statusOf(FLOOD), 200);
});

test('a busy key rejects no other keys, and is not revealed to a user without the right', async (t) => {
  const { statusOf } = await afterRefusal(t, { busyKey: '{b}1' });
  const other = txnText('increment', '{a}1', '{b}2');
  assert.deepEqual([await statusOf(FLOOD), await statusOf(other), await statusOf(FLOOD, 'ann')], [503, 200, 403]);
});

for (const [right, other] of [
  ['read', 'write'],
  ['write', 'read'],
] as const) {
  test(`a busy key is not revealed to a user who lacks only the ${right} right on it`, async (t) => {
    const { access, statusOf } = await afterRefusal(t, { busyKey: '{b}1' });
    const statusWithRightOn = (prefix: string): Promise<number> => {
      const allow = [
        { prefix: '', rights: [other] },
        { prefix, rights: [right] },
      ];
      access.apply({ what: 'role', role: { name: 'clerk', allow } });
      return statusOf(FLOOD, 'ann');
    };
    assert.deepEqual([await statusWithRightOn('{a}'), await statusWithRightOn('{')], [403, 503]);
  });
}

test('skimming finds the same keys as parsing, or leaves the transaction to the parser', () => {
  const skim = (body: Buffer): unknown => skimWritingTxn(new JsonScanner(), body, 64).map(({ hash }) => hash);
  const bodyOf = (txn: object): Buffer => Buffer.from(JSON.stringify(txn, null, 1));
  const compare = [{ key: 'c', target: 'value', op: '=', value: 1 }];
  const success = [{ key: 'é', op: 'get' }];
  const body = bodyOf({ failure: [{ op: 'put', value: { key: 'inner' }, key: 'f' }], success, compare });
  assert.deepEqual(
    skim(body),
    keysOf(parseTxn(new JsonScanner(), body, 64)).map(({ hash }) => hash),
  );
  assert.deepEqual(skim(bodyOf({ compare, success })), []);
  const append = { op: 'append', prefix: '{a}:', counter: '{a}', value: 1 };
  assert.deepEqual(skim(bodyOf({ compare, success: [...success, append] })), []);
  assert.deepEqual(skim(Buffer.from(txnText('delete', 'a\n', 'b'))), []);
});
