import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { wire, type RequestFields, type Response } from '../../../../src/encoding/codec/client-protocol.ts';
import { RawClient, bytes, startServer } from './harness.ts';

type TxnFields = NonNullable<RequestFields['txn']>;
const { EQUAL, GREATER } = wire.CompareOperator;
const [a, b, value] = [bytes('a'), bytes('b'), bytes('1')];

async function clientOf(t: TestContext): Promise<(txn: TxnFields) => Promise<Response>> {
  const client = await RawClient.open(t, (await startServer(t)).server.port);
  let id = 1;
  return async (txn) => {
    client.send({ id: ++id, txn });
    const answer = (await client.next())!;
    assert.equal(answer.id, id);
    return answer;
  };
}

test('a transaction is answered with the results of its operations', async (t) => {
  const send = await clientOf(t);
  const { txn } = await send({
    compare: [
      { key: a, exists: false },
      { key: a, revision: 0 },
    ],
    success: [
      { put: { key: a, value } },
      { increment: { key: a, by: 41 } },
      { get: { key: a } },
      { get: { key: b } },
      { delete: { key: a } },
    ],
  });
  const { revision, succeeded, results } = txn!;
  assert.equal(succeeded, true);
  const found = results!.map(
    (result) => result.found && [Buffer.from(result.found.value!).toString(), result.found.revision],
  );
  assert.deepEqual(found, [null, ['42', revision], ['42', revision], null, null]);
  assert.deepEqual([results![0]!.revision, results![4]!.deleted], [revision, true]);
});

test('a comparison that does not hold leads to the other list', async (t) => {
  const send = await clientOf(t);
  const revision = (await send({ success: [{ put: { key: a, value } }] })).txn!.revision!;
  for (const compare of [
    { key: a, exists: false },
    { key: a, revision: 0 },
    { key: a, revision, operator: GREATER },
    { key: a, value, operator: GREATER },
    { key: a, value, operator: EQUAL, path: '/n' },
  ]) {
    const { txn } = await send({
      compare: [compare],
      success: [{ delete: { key: a } }],
      failure: [{ get: { key: a } }],
    });
    assert.deepEqual([txn!.succeeded, txn!.results![0]!.found?.revision], [false, revision], JSON.stringify(compare));
  }
});

const many = <T>(entry: T): T[] => Array.from({ length: 1001 }, () => entry);

const REFUSED: readonly (readonly [what: string, txn: TxnFields, message: RegExp])[] = [
  ['without an entry', {}, /^invalid_request: the transaction is empty; it must name at least/],
  ['with 1,001 comparisons', { compare: many({ key: a, exists: true }) }, /^too_large: expected at most 1000 entries/],
  ['with an empty key', { failure: [{ delete: {} }] }, /^invalid_key: failure\[0\]: expected a key of 1 to 4096/],
  [
    'with nothing to compare',
    { compare: [{ key: a }] },
    /^invalid_request: compare\[0\]: expected a revision, a value/,
  ],
  ['that compares what is no JSON', { compare: [{ key: a, value: bytes('x') }] }, /^invalid_json: compare\[0\]: /],
  [
    'that orders existence',
    { compare: [{ key: a, exists: true, operator: GREATER }] },
    /^invalid_request: compare\[0\]/,
  ],
  [
    'with an unknown operator',
    { compare: [{ key: a, exists: true, operator: 9 as 0 }] },
    /operator from 0 to 5, found 9/,
  ],
  [
    'with an unknown operation',
    { success: [{ get: { key: a } }, {}] },
    /^invalid_request: success\[1\]: expected a put/,
  ],
  [
    'with a condition in a put',
    { success: [{ put: { key: a, value, condition: { exists: true } } }] },
    /success\[0\]: .*condition/,
  ],
  ['that puts what is no JSON', { success: [{ put: { key: a, value: bytes('{') } }] }, /^invalid_json: success\[0\]: /],
  ['that reads the past', { success: [{ get: { key: a, at: 5 } }] }, /^invalid_request: success\[0\]: /],
  [
    'that adds a fraction',
    { success: [{ increment: { key: a, by: 0.5 } }] },
    /^invalid_request: success\[0\]: .*found 0\.5/,
  ],
];

for (const [what, txn, message] of REFUSED) {
  test(`a transaction ${what} is refused, and the connection goes on`, async (t) => {
    const send = await clientOf(t);
    const { error } = await send(txn);
    assert.match(`${error?.code}: ${error?.message}`, message);
    assert.equal((await send({ success: [{ get: { key: a } }] })).txn!.results![0]!.found, null);
  });
}
