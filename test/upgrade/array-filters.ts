// Below cluster version 22, a selector must never become the name of a member, and a condition in a batch must never be
// ignored, whichever release gets the request.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { TODAY, type Build } from './builds.ts';
import { nodesOf } from './nodes.ts';

const NAMES = ['n1', 'n2', 'n3'];
const UPDATE = { $inc: { 'items.$[line].count': 1 } };
const OPTIONS = { arrayFilters: [{ 'line.sku': 'tea' }] };
const CONDITIONAL = [
  { put: 'cart', value: 1, ifRevision: 1 },
  { delete: 'cart', ifRevision: 1 },
  { patch: 'cart', changes: { a: 1 } },
];
const cartWith = (count: number): object => ({ items: [{ sku: 'tea', count }] });

export async function waitForArrayFilters(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, NAMES);
  await nodes.start(old, NAMES);
  await nodes.stop('SIGTERM', ['n1']);
  await nodes.start(TODAY, ['n1']);
  const clientOf = (name: string) => nodes.client(TODAY, '', [nodes.endpointOf(name)]);
  const client = clientOf('n1');
  await client.put('cart', cartWith(0));
  for (const each of [client, clientOf('n2')]) {
    const refused = { code: /not_implemented|invalid_request/ };
    await assert.rejects(each.update('cart', UPDATE, OPTIONS), refused);
    await assert.rejects(each.update('cart', { $set: { 'new.$[]': 1 } }), refused);
    await assert.rejects(each.txn({ success: [{ update: 'cart', changes: UPDATE, ...OPTIONS }] }), refused);
    for (const operation of CONDITIONAL) await assert.rejects(each.batch([operation]), /upgrade/);
    const { value } = await each.update('counter', { $inc: { n: 1 } }, { upsert: true, returnValue: true });
    assert.deepEqual(value, { n: each === client ? 1 : 2 });
  }
  assert.deepEqual((await client.get('cart'))!.value, cartWith(0));

  for (const name of ['n2', 'n3']) {
    await nodes.stop('SIGTERM', [name]);
    await nodes.start(TODAY, [name]);
  }
  const waits = { code: 'not_implemented', message: /cluster version 22/ };
  await assert.rejects(client.update('cart', UPDATE, OPTIONS), waits);
  await assert.rejects(client.updateMany({ prefix: 'cart', filter: {}, update: UPDATE, ...OPTIONS }), waits);
  await client.update('other', { $set: { '$["a"]': 'a.$[b]', '/$[c]': 1 } }, { upsert: true });

  const { code, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
  assert.equal(code, 0, err);
  await client.update('cart', UPDATE, OPTIONS);
  assert.deepEqual((await client.get('cart'))!.value, cartWith(1));

  // A follower forwards the largest batch with all its conditions.
  const puts = Array.from({ length: 10_000 }, (_, i) => ({
    put: `{many}${i}`,
    value: i,
    ifRevision: 0,
    ttlSeconds: 60,
  }));
  for (const [i, name] of NAMES.entries()) {
    const direct = new CairnClient({ endpoints: [nodes.endpointOf(name)], routing: false });
    const writing = direct.batch(puts).finally(() => direct.close());
    await (i === 0 ? writing : assert.rejects(writing, /10000 of 10000 operations failed.*expected an absent key/));
  }
}
