import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { emptyGroupState } from '../../../src/storage/lsm/version/version-edit.ts';
import { SimNode } from './sim-node.ts';

test('lonely small writes, whose records fill the log faster than the memtable, flush it and give segments back', async () => {
  const node = await SimNode.start(SimMachine.first(new Prng(1)), { memtableSizeBytes: 64 * 1024 });
  let most = 0;
  for (let i = 0; i < 2000; i++) {
    await node.run(node.put('key', String(i)));
    most = Math.max(most, node.node.log.sizeBytes);
  }
  assert.ok(node.node.engine.stats().flushedTables > 0, 'nothing was flushed');
  assert.ok(most < 8 * 64 * 1024, `the log had ${most} bytes`);
});

test('Rule shared-log-keeps-tails: a live replica that no flush has covered keeps its entries in the log; a dropped one does not', async () => {
  const node = await SimNode.start(SimMachine.first(new Prng(1)), { memtableSizeBytes: 64 * 1024 });
  const { engine, log } = node.node;
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 30; i++) await node.run(node.put(`key:${i}`, `"${'.'.repeat(8000)}"`));
    await node.run(engine.flush());
    await node.machine.scheduler.runFor(1000);
  };
  // Like a group that joins this node: its replica is durable, its entries are in the log, and no
  // flush knows it.
  const replicaId = await node.run(engine.replicas.create(500));
  const at = log.reserveEntry(500, replicaId, 1, 1, 1, 1, 10);
  log.bytes.fill(7, at, at + 10);
  await node.run(log.whenDurable(log.seal()));
  await fill();
  assert.deepEqual(
    log.pinning((_group, id) => engine.replicas.flushedIndexes().get(id) ?? Infinity).map((range) => range.replicaId),
    [replicaId],
  );
  const { segmentCount } = log;
  assert.ok(segmentCount >= 3, `${segmentCount} segments`);
  await node.run(
    engine.replicas.replace(
      (id) => emptyGroupState(500, id),
      () => {},
    ),
  );
  await fill();
  assert.ok(log.segmentCount < 3, `${log.segmentCount} segments are left`);
});
