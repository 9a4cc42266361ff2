// An earlier leader would misread an update, an append or a comparison with a filter. They must wait for the cluster
// version, even where every node that a call meets knows them.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { CairnClient } from '../../src/client/index.ts';
import { TODAY, type Build } from './builds.ts';
import { nodesOf, type Nodes } from './nodes.ts';

const ROOM = 'room:{7}';
const [PREFIX, COUNTER] = [`${ROOM}:message:`, `${ROOM}:last`];
const UPDATE = { $inc: { joins: 1 } };
const IS_MEMBER = { key: ROOM, filter: { members: 'ann' } };
const REMEDY = /cairn cluster upgrade/;

const CALLS: readonly ((client: CairnClient) => Promise<unknown>)[] = [
  (client) => client.update(ROOM, UPDATE),
  (client) => client.txn({ success: [{ update: ROOM, changes: UPDATE }, { delete: 'elsewhere' }] }),
  (client) => client.updateMany({ prefix: 'room:', filter: { members: 'ann' }, update: UPDATE }),
  (client) => client.append(PREFIX, 'Hi', { counter: COUNTER }),
  (client) => client.txn({ compare: [IS_MEMBER], success: [{ increment: ROOM, path: '/joins' }] }),
];

const REQUESTS = [
  ['PATCH', `/kv/${ROOM}`, UPDATE],
  ['POST', '/kv/txn', { success: [{ op: 'append', prefix: PREFIX, counter: COUNTER, value: 'Hi' }] }],
  ['POST', '/kv/txn', { compare: [IS_MEMBER], success: [{ op: 'increment', key: ROOM, path: '/joins' }] }],
] as const;

export async function waitForUpdates(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, ['n1', 'n2', 'n3']);
  await nodes.start(old, ['n1', 'n2', 'n3']);
  await nodes.client(old).put(ROOM, { members: ['ann'], joins: 0 });
  const upgrade = async (name: string): Promise<void> => {
    await nodes.stop('SIGTERM', [name]);
    await nodes.start(TODAY, [name]);
  };
  const stored = async (): Promise<unknown[]> => {
    const { items } = await nodes.client(old).rangePage({ prefix: ROOM });
    return items.map(({ value }) => value);
  };

  await upgrade('n1');
  await checkRefused(nodes);
  for (const call of CALLS) await assert.rejects(call(nodes.client(TODAY, '', [nodes.endpointOf('n3')])), /upgrade/i);
  await upgrade('n2');
  await upgrade('n3');
  await checkRefused(nodes);
  assert.deepEqual(await stored(), [{ members: ['ann'], joins: 0 }]);

  const { code, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
  assert.equal(code, 0, err);
  for (const call of CALLS) await call(nodes.client(TODAY));
  for (const [method, path, body] of REQUESTS) await nodes.ask('http', method, path, { body, node: 'n2' });
  assert.deepEqual(await stored(), [{ members: ['ann'], joins: 6 }, 2, 'Hi', 'Hi']);
}

async function checkRefused(nodes: Nodes): Promise<void> {
  for (const call of CALLS) await assert.rejects(call(nodes.client(TODAY, '', [nodes.endpointOf('n1')])), REMEDY);
  for (const [method, path, request] of REQUESTS) {
    const { status, body } = await nodes.call('http', method, path, { body: request, node: 'n1' });
    assert.equal(status, 501, JSON.stringify(body));
    assert.match(JSON.stringify(body), REMEDY);
  }
}
