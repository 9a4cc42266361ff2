// Below cluster version 22, a selector must never become the name of a member, whichever release gets the request.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { TODAY, type Build } from './builds.ts';
import { nodesOf } from './nodes.ts';

const NAMES = ['n1', 'n2', 'n3'];
const UPDATE = { $inc: { 'items.$[line].count': 1 } };
const OPTIONS = { arrayFilters: [{ 'line.sku': 'tea' }] };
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
}
