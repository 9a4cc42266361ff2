import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REVISIONS_PER_MS, revisionAtMs, revisionToMs } from '../../../src/base/times.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { Prng } from '../../../sim/prng.ts';
import { NodeService } from '../../../src/database/service/node-service.ts';
import type { NodeStatus } from '../../../src/database/service/service.ts';
import { DiskRead } from '../../../src/database/reads/disk-read.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { deletionOf, putOperation } from '../../../sim/writing.ts';

const HOUR_MS = 3_600_000;

/**
 * A node with a key that has expired by the last revision of its partition, but not by the wall
 * clock, which was set back.
 */
async function nodeWithClockSetBack(): Promise<SimNode> {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  await node.run(node.put('timed', '1', { ttlSeconds: 60 }));
  machine.clock.jumpWall(HOUR_MS);
  await node.run(node.put('other', '1'));
  machine.clock.jumpWall(-HOUR_MS);
  return node;
}

test('Rule state-answers-are-reads: a key that a failed condition called expired stays expired, also with the wall clock set back', async () => {
  const node = await nodeWithClockSetBack();
  const { code } = await node.run(node.put('timed', '2', { condition: { exists: true } }));
  assert.equal(code, 'precondition_failed');
  assert.equal(await node.run(node.get('timed')), null);
});

test('Rule state-answers-are-reads: so does one that a delete did not find', async () => {
  const node = await nodeWithClockSetBack();
  assert.equal((await node.run(node.delete('timed'))).deleted, false);
  assert.equal(await node.run(node.get('timed')), null);
});

test('Rule state-answers-are-reads: so does one that a batch with other writes did not find', async () => {
  const node = await nodeWithClockSetBack();
  const results = await node.run(node.batch([deletionOf(1, 'timed'), putOperation(1, 'more', '1')]));
  assert.deepEqual(
    results.map(({ error, deleted }) => [error, deleted]),
    [
      [null, false],
      [null, false],
    ],
  );
  assert.equal(await node.run(node.get('timed')), null);
});

test('a write can demand that nobody has changed the key since a revision, not even by a deletion', async () => {
  const node = await SimNode.start(SimMachine.first(new Prng(1)));
  const { revision } = await node.run(node.put('other', '1'));
  const unchanged = { condition: { unchangedSince: revision } } as const;
  assert.equal((await node.run(node.put('new', '1', unchanged))).code, 'ok');
  const again = await node.run(node.put('new', '2', unchanged));
  assert.equal(again.code, 'precondition_failed');
  await node.run(node.delete('new'));
  assert.equal((await node.run(node.put('new', '3', unchanged))).code, 'precondition_failed');
  await node.run(node.node.engine.flush());
  assert.equal((await node.run(node.put('new', '4', unchanged))).code, 'precondition_failed');
  assert.equal(await node.run(node.get('new')), null);
});

test('a delete of an expired key names a revision at which the key is absent, alone and in a batch', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  const { revision: written } = await node.run(node.put('timed', '1', { ttlSeconds: 60 }));
  await machine.scheduler.runFor(60_000);
  const alone = await node.run(node.delete('timed'));
  const [inBatch] = await node.run(node.batch([deletionOf(1, 'timed')]));
  const key = hashKey(Buffer.from('timed'), 1);
  assert.ok((await node.run(node.service.get(key, { at: written }))) !== null);
  for (const { deleted, revision } of [alone, inBatch!]) {
    assert.equal(deleted, false);
    assert.equal(await node.run(node.service.get(key, { at: revision })), null);
  }
  const { revision: next } = await node.run(node.put('timed', '2'));
  assert.ok(next > inBatch!.revision, 'no write takes a revision that was answered');
});

test('Rule reads-are-linearizable: a read that finds a key expired waits for a write from before: none that found it is answered later', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  const { revision } = await node.run(node.put('timed', '1', { ttlSeconds: 60 }));
  const written = node.put('timed', '2', { condition: { revisions: [revision] } });
  machine.clock.jumpWall(HOUR_MS);
  assert.equal(await node.run(node.get('timed')), '2');
  assert.equal((await node.run(written)).code, 'ok');
});

test('a read of a key that expired before all writes on their way waits for none of them', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  await node.run(node.put('timed', '1', { ttlSeconds: 60 }));
  machine.clock.jumpWall(HOUR_MS);
  await node.run(node.put('other', '1'));
  const writing = node.put('other', '2');
  const key = Buffer.from('timed');
  assert.equal(node.service.tryGet(key, 0, key.length), 'absent');
  assert.equal((await node.run(writing)).code, 'ok');
});

test('a batch is answered after the call, also when it has nothing to write', async () => {
  const node = await SimNode.start(SimMachine.first(new Prng(1)));
  let answered = 0;
  const batch = { kind: 'batch', operations: [deletionOf(1, 'missing')] } as const;
  assert.equal(
    node.service.write(0, batch, () => void answered++),
    null,
  );
  assert.equal(answered, 0);
  await node.machine.scheduler.runFor(20);
  assert.equal(answered, 1);
});

test('a read that waits for the disk judges expiry at its start: the key was never absent', async () => {
  const machine = SimMachine.first(new Prng(1));
  const first = await SimNode.start(machine);
  // A start reads the settings, so they must not share a block with the key.
  await first.run(first.node.engine.flush());
  await first.run(first.put('timed', '1', { ttlSeconds: 60 }));
  await first.run(first.node.engine.flush());
  await first.run(first.node.close());
  const next = machine.restart(new Prng(2));
  const node = await SimNode.start(next);
  const key = Buffer.from('timed');
  assert.ok(node.service.tryGet(key, 0, key.length) instanceof DiskRead, 'its block is not in memory');
  const read = node.get('timed');
  const written = node.put('timed', '2');
  next.clock.jumpWall(HOUR_MS);
  assert.equal(await node.run(read), '1');
  assert.equal((await node.run(written)).code, 'ok');
});

test('Rule old-versions-stay-covered: a ttl that is counted while the wall clock was set back ends in time, and for good', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  await node.run(node.put('before', '1', { ttlSeconds: 60 }));
  machine.clock.jumpWall(-24 * HOUR_MS);
  await node.run(node.put('after', '1', { ttlSeconds: 60 }));
  await machine.scheduler.runFor(50_000);
  assert.equal(await node.run(node.get('before')), '1');
  assert.equal(await node.run(node.get('after')), '1');
  // While it is ahead, the revision clock runs a sixteenth slower.
  await machine.scheduler.runFor(15_000);
  assert.equal(await node.run(node.get('before')), null);
  assert.equal(await node.run(node.get('after')), null);
  assert.deepEqual(await node.run(node.scan()), []);
});

test('a put with a time of expiry ends then; one whose time has passed hides the value before it', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  const nowMs = revisionToMs(node.node.revisionClock.now());
  await node.run(node.put('soon', '1', { expiresAtMs: nowMs + 60_000 }));
  const { revision } = await node.run(node.put('past', 'old'));
  await node.run(node.put('past', 'new', { expiresAtMs: nowMs - HOUR_MS }));
  assert.equal(await node.run(node.get('past')), null);
  const before = await node.run(node.service.get(hashKey(Buffer.from('past'), 1), { at: revision }));
  assert.equal(Buffer.from(before!.value).toString(), 'old', 'a read of the past still finds it');
  const soon = await node.run(node.service.get(hashKey(Buffer.from('soon'), 1), { at: 0 }));
  assert.equal(soon?.expiresAtMs, nowMs + 60_000);
  await machine.scheduler.runFor(60_000);
  assert.equal(await node.run(node.get('soon')), null);
});

test('Rule revisions-only-rise: a clean restart goes on at the revision of the shutdown, a crash at the durable bound above it', async () => {
  for (const isClean of [true, false]) {
    const machine = SimMachine.first(new Prng(1));
    const node = await SimNode.start(machine);
    const { revision } = await node.run(node.put('key', '1'));
    await node.run(node.node.engine.flush());
    const before = node.node.revisionClock.now();
    if (isClean) await node.run(node.node.close());
    const wallMs = machine.clock.wallMs();
    const next = machine.restart(new Prng(2));
    next.clock.jumpWall(wallMs - next.clock.wallMs());
    const again = await SimNode.start(next);
    const ahead = again.node.revisionClock.now() - revisionAtMs(next.clock.wallMs());
    if (isClean) assert.ok(ahead < 5 * REVISIONS_PER_MS, `${ahead / REVISIONS_PER_MS} ms ahead`);
    else assert.ok(ahead > 1000 * REVISIONS_PER_MS, `${ahead / REVISIONS_PER_MS} ms ahead`);
    assert.ok(again.node.revisionClock.now() >= before);
    assert.ok((await again.run(again.put('key', '2'))).revision > revision);
  }
});

test('an election does not make a node unready, a partition that stays without a leader and unknown rights do', async () => {
  const { machine, node, service } = await SimNode.start(SimMachine.first(new Prng(1)));
  let leader: string | null = null;
  const host = new Proxy(node.host, {
    get(target, name) {
      if (name === 'leaderOf') return () => leader;
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  const status = (): NodeStatus => service.status();
  let problem: CairnError | null = null;
  let reachesPeer = true;
  const options = { ...node, host, clock: machine.clock, nodeId: 'n1', maxValueBytes: 1, status };
  const watched = new NodeService({ ...options, reachesPeer: () => reachesPeer, accessProblem: () => problem });
  const isReady = async (afterMs: number): Promise<boolean> => {
    await machine.scheduler.runFor(afterMs);
    return watched.readiness().ready;
  };
  assert.equal(await isReady(0), false, 'before the first leader');
  leader = 'n1';
  assert.equal(await isReady(1000), true);
  leader = null;
  assert.equal(await isReady(2000), true, 'an election');
  assert.equal(await isReady(2000), false, 'no majority');
  leader = 'n2';
  assert.equal(await isReady(0), true);
  reachesPeer = false;
  assert.equal(await isReady(2000), true, 'the leader stalls');
  assert.equal(await isReady(2000), false, 'the node hears its leader, but can call nobody');
  leader = 'n1';
  assert.equal(await isReady(0), true, 'a leader needs to call no other leader');
  problem = new CairnError('unavailable', 'the node does not know the rights of users');
  assert.equal(await isReady(0), false, 'requests would be refused');
});

test('Rule reads-are-linearizable: a single node reads from disk without the router, unless the key has expired', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine, { blockCacheSizeBytes: 0 });
  for (const name of ['plain', 'deleted']) await node.run(node.put(name, '1'));
  for (const name of ['timed', 'renewed']) await node.run(node.put(name, '1', { ttlSeconds: 60 }));
  await node.run(node.delete('deleted'));
  await node.run(node.node.engine.flush());
  const routed: string[] = [];
  const get = async (name: string): Promise<string | null> => {
    const key = hashKey(Buffer.from(name), 1);
    const version = await node.node.localGets.get(key, { at: 0 }, () => {
      routed.push(name);
      return node.service.get(key, { at: 0 });
    });
    return version && Buffer.from(version.value).toString();
  };
  assert.ok(node.service.tryGet(Buffer.from('plain'), 0, 5) instanceof DiskRead);
  assert.deepEqual(await node.run(Promise.all(['plain', 'timed', 'deleted', 'never'].map(get))), [
    '1',
    '1',
    null,
    null,
  ]);
  const reads = Promise.all(['timed', 'renewed'].map(get));
  const written = node.put('renewed', '2');
  machine.clock.jumpWall(HOUR_MS);
  assert.deepEqual(await node.run(reads), [null, '2']);
  assert.deepEqual(routed.toSorted(), ['renewed', 'timed']);
  assert.equal((await node.run(written)).code, 'ok');
});
