// A client of 0.12.0 sends its updates through the calls for patches. They must take effect at every stage of an
// upgrade, as must the updates that a current node forwards to a leader of that release.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { CairnClient } from '../../src/client/index.ts';
import { TODAY, type Build } from './builds.ts';
import { nodesOf, type Nodes } from './nodes.ts';

const NAMES = ['n1', 'n2', 'n3'];
/** So many keys have leaders on every node. */
const KEYS = Array.from({ length: 24 }, (_, i) => `counter:${i}`);
const ALL = { prefix: 'counter:', filter: {} };
const UPDATE = { $inc: { n: 1 } };

/** Each way adds 1 to every key. */
type Way = () => Promise<unknown>;

const forEachKey = (call: (key: string) => Promise<unknown>): Promise<unknown> => Promise.all(KEYS.map(call));

function waysOfRelease(client: CairnClient): Way[] {
  // The current types of a patch admit no operators.
  const patch = UPDATE as never;
  return [
    () => forEachKey((key) => client.patch(key, patch)),
    () => client.patchMany({ ...ALL, patch }),
    () => client.txn({ success: KEYS.map((key) => ({ patch: key, changes: patch })) }),
    () => client.transaction((tx) => KEYS.forEach((key) => tx.patch(key, patch))),
  ];
}

function waysOverHttp(nodes: Nodes, node: string): Way[] {
  const ask = (method: string, path: string, body: object): Promise<unknown> =>
    nodes.ask('http', method, path, { body, node });
  return [
    () => forEachKey((key) => ask('PATCH', `/kv/${key}`, UPDATE)),
    () => ask('POST', '/query/patch', { ...ALL, update: UPDATE }),
    () => ask('POST', '/kv/txn', { success: KEYS.map((key) => ({ op: 'update', key, update: UPDATE })) }),
  ];
}

export async function updateDuringUpgrade(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, NAMES);
  await nodes.start(old, NAMES);
  await nodes.client(old).batch(KEYS.map((key) => ({ put: key, value: { n: 0 } })));
  let n = 0;
  const check = async (ways: readonly Way[]): Promise<void> => {
    for (const way of ways) {
      await way();
      const { count } = await nodes.client(old).count({ ...ALL, filter: { n: ++n } });
      assert.equal(count, KEYS.length, String(way));
    }
  };

  const claim = { ...ALL, update: { $set: { isClaimed: true } } };
  for (const name of NAMES) {
    await nodes.stop('SIGTERM', [name]);
    await nodes.start(TODAY, [name]);
    await check([...waysOfRelease(nodes.client(old, '', [nodes.endpointOf(name)])), ...waysOverHttp(nodes, name)]);
    for (const each of NAMES)
      await assert.rejects(nodes.client(TODAY, '', [nodes.endpointOf(each)]).updateOne(claim), /upgrade/);
  }
  const { code, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
  assert.equal(code, 0, err);
  assert.deepEqual((await nodes.client(TODAY).updateOne(claim))?.value, { n, isClaimed: true });
  const command = ['patch', '--prefix', ALL.prefix, '--filter', '{}', JSON.stringify(UPDATE), '--yes'];
  await check([...waysOfRelease(nodes.client(old)), () => nodes.cairn(old, command)]);
}

export async function continueUpdateAcrossUpgrade(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, ['n1']);
  await nodes.start(old, ['n1']);
  await nodes.client(old).batch(KEYS.map((key, i) => ({ put: key, value: { third: i % 3, n: 0 } })));
  const asPatch = { ...ALL, patch: UPDATE as never };
  const runId = (await nodes.client(old).patchMany({ ...asPatch, dryRun: true })).runId!;
  await nodes.client(old).patchMany({ ...asPatch, filter: { third: 0 }, runId });
  // The node would execute these operators.
  await assert.rejects(async () => nodes.client(TODAY).patchMany(asPatch), /updateMany/);

  await nodes.stop('SIGKILL');
  await nodes.start(TODAY, ['n1']);
  await nodes.client(old).patchMany({ ...asPatch, filter: { third: { $lt: 2 } }, runId });
  const { changed } = await nodes.client(TODAY).updateMany({ ...ALL, update: UPDATE, runId });
  const { count } = await nodes.client(TODAY).count({ ...ALL, filter: { n: 1 } });
  assert.deepEqual([changed, count], [KEYS.length, KEYS.length]);
}
