// A leader of 0.12.0 rejects a transaction that has an append and keys without its hash tag. Such a transaction must wait
// for the cluster version, whereas an append within one hash tag must work at every stage of the upgrade.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Appended, CairnClient } from '../../src/client/index.ts';
import { TODAY, type Build } from './builds.ts';
import { nodesOf } from './nodes.ts';

const NAMES = ['n1', 'n2', 'n3'];
const [PREFIX, COUNTER] = ['invoice:{shop}:', 'last-invoice:{shop}'];

function checkOut(client: CairnClient, sold: string): Promise<Appended> {
  return client.transaction((tx) => {
    tx.increment(sold);
    return tx.append(PREFIX, 'tea', { counter: COUNTER });
  });
}

export async function waitForCheckouts(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, NAMES);
  await nodes.start(old, NAMES);
  const clientAt = (name: string): CairnClient => nodes.client(TODAY, '', [nodes.endpointOf(name)]);
  const body = {
    success: [
      { op: 'increment', key: 'sold:tea' },
      { op: 'append', prefix: PREFIX, counter: COUNTER, value: 'tea' },
    ],
  };
  let last = 0;
  for (const name of NAMES) {
    await nodes.stop('SIGTERM', [name]);
    await nodes.start(TODAY, [name]);
    assert.equal((await checkOut(clientAt(name), 'sold:{shop}')).number, ++last);
    // The client may reach a leader of either release.
    await assert.rejects(checkOut(clientAt(name), 'sold:tea'), /cairn cluster upgrade|need the same hash tag/);
    const refusal = await nodes.call('http', 'POST', '/kv/txn', { body, node: name });
    assert.equal(refusal.status, 501);
    assert.match(JSON.stringify(refusal.body), /version 22.*cairn cluster upgrade/);
  }

  const { code, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
  assert.equal(code, 0, err);
  for (const name of NAMES) {
    await nodes.ask('http', 'POST', '/kv/txn', { body, node: name });
    assert.equal((await checkOut(clientAt(name), 'sold:tea')).number, (last += 2));
  }
  assert.equal((await nodes.client(old).get('sold:tea'))?.value, 2 * NAMES.length);
}
