import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PlainWrite } from '../../../src/database/commands/command.ts';
import { batch, deletionOf, putOperation, type Written } from '../../../sim/writing.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const GROUPS = 4;

function put(key: string, value: number): PlainWrite {
  return putOperation(GROUPS, key, String(value));
}

test('Rule shared-entries-change-nothing: batches of one turn share a revision unless they have the same key', async () => {
  const world = new StagedCluster(1, { nodes: 1, groups: GROUPS });
  await world.start();
  const host = world.cluster.hosts[0]!;
  const together = (...lists: PlainWrite[][]): Promise<(readonly Written[])[]> =>
    world.run(Promise.all(lists.map((operations) => batch(host.running!.node.service, operations, true))));
  const [a, b, absent] = world.keysOf(0, 3) as [string, string, string];
  const [contended] = world.keysOf(1, 1) as [string];

  const [first, second] = await together([put(a, 1), put(contended, 1)], [put(contended, 2), put(b, 2)]);
  assert.equal(first![0]!.revision, second![1]!.revision);
  assert.ok(first![1]!.revision > 0 && first![1]!.revision < second![0]!.revision);
  assert.deepEqual(await world.run(Promise.all([a, b, contended].map((key) => world.get(host, key)))), [1, 2, 2]);

  const tooLarge = putOperation(GROUPS, a, JSON.stringify('x'.repeat(2 << 20)));
  const codes = (await together([tooLarge], [put(b, 3)])).flat().map(({ code }) => code);
  assert.deepEqual(codes, ['too_large', 'ok']);

  const deleteWithAbsent = async (key: string): Promise<boolean[]> =>
    (await together([deletionOf(GROUPS, key)], [deletionOf(GROUPS, absent)])).flat().map(({ deleted }) => deleted);
  assert.deepEqual(await deleteWithAbsent(a), [true, false]);
  world.cluster.stopAll();
});
