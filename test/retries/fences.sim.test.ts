import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { PeerStage } from './peer-stage.ts';

async function started(t: TestContext): Promise<PeerStage> {
  const stage = new PeerStage();
  t.after(() => stage.cluster.stopAll());
  await stage.start();
  return stage;
}

test('concurrent changes of the cluster map all succeed, although each moves the fence of the others', async (t) => {
  const stage = await started(t);
  const { caller, other, leader } = stage;
  const { epoch } = leader.membership.map!;
  const changes = Array.from({ length: 20 }, (_, i) =>
    (i % 2 === 0 ? caller : other).membership.request({ kind: 'weight', nodeId: 'n1', weight: 2 + i }),
  );
  const epochs = (await stage.run(Promise.all(changes))).map(({ map }) => map.epoch);
  assert.equal(Math.max(...epochs), epoch + changes.length);
});
