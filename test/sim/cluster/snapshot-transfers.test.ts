import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { areLevel, checkSameState } from '../../../sim/cluster/same-state.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { SwarmLimits } from '../../../sim/cluster/swarm.ts';
import type { ReplicaSnapshot } from '../../../src/storage/engine/snapshot/replica-snapshot.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';

const KEYS = 120;
const CHUNK_MS = 20;
/** Tables cannot compress it. */
const VALUE = randomBytes(2100).toString('base64');

/** A follower that has missed all keys receives them slowly, in a snapshot with one key in each chunk. */
class Transfer {
  readonly world: StagedCluster;
  readonly keys: string[] = [];
  /** The snapshots that the first leader has opened. */
  readonly snapshots: ReplicaSnapshot[] = [];
  leader!: Host;
  follower!: Host;

  private constructor(limits: Partial<SwarmLimits>) {
    const small = { ...ROOMY, snapshotAfterEntries: 20, snapshotChunkBytes: 4096, ...limits };
    this.world = new StagedCluster(1, { nodes: 3, groups: 1, limits: small });
  }

  static async begin(limits: Partial<SwarmLimits> = {}): Promise<Transfer> {
    const transfer = new Transfer(limits);
    const { world } = transfer;
    await world.start();
    transfer.leader = world.cluster.leaderOf(0)!;
    transfer.follower = world.cluster.hosts.find((host) => host !== transfer.leader)!;
    world.cutOff(transfer.follower);
    await transfer.write(KEYS);
    await world.scheduler.runFor(500);
    await world.run(transfer.leader.running!.node.engine.flush());
    // A connection that survived the cut would retransmit all entries, and the follower would need no snapshot.
    world.cluster.network.streams.breakConnections(transfer.leader.name, transfer.follower.name);
    transfer.#slowDownSnapshots();
    world.cluster.network.healAll();
    await transfer.untilSent(KEYS / 4);
    return transfer;
  }

  #slowDownSnapshots(): void {
    const { engine } = this.leader.running!.node;
    const open = engine.replicas.openSnapshot.bind(engine.replicas);
    engine.replicas.openSnapshot = (request) => {
      const snapshot = open(request);
      const next = snapshot.next.bind(snapshot);
      snapshot.next = () => this.world.cluster.sleep(CHUNK_MS).then(next);
      this.snapshots.push(snapshot);
      return snapshot;
    };
  }

  async write(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const key = `k${this.keys.length}`;
      this.keys.push(key);
      assert.equal(await this.world.run(this.world.put(this.leader, key, VALUE)), 'ok');
    }
  }

  untilSent(entries: number): Promise<void> {
    return this.world.until(`${entries} entries are sent`, () => (this.snapshots[0]?.entryCount ?? 0) >= entries);
  }

  /** The chunks that are in flight are lost. */
  async interrupt(whileAway: () => Promise<unknown> = () => Promise.resolve()): Promise<void> {
    const { world, leader, follower } = this;
    world.cutOff(follower);
    await world.scheduler.runFor(5 * CHUNK_MS);
    world.cluster.network.streams.breakConnections(leader.name, follower.name);
    await whileAway();
    world.cluster.network.healAll();
  }

  async finish(): Promise<void> {
    const { world } = this;
    await world.until('the follower has caught up', () => areLevel(world.cluster), 20_000);
    await world.run(checkSameState(world.cluster, this.keys));
    world.cluster.stopAll();
  }
}

test('Rule transfers-resume: a snapshot continues after the last chunk that arrived, also after an outage with writes', () =>
  holdsUnlike(
    'engine-lost-chunks-skipped',
    async () => {
      const transfer = await Transfer.begin();
      const { host, engine } = transfer.leader.running!.node;
      await transfer.interrupt();
      await transfer.untilSent(KEYS / 2);
      await transfer.interrupt(async () => {
        await transfer.world.scheduler.runFor(1000);
        await transfer.write(60);
        await transfer.world.run(engine.flush());
      });
      await transfer.finish();
      assert.equal(transfer.snapshots.length, 1);
      assert.equal(host.snapshots.resumed, 2);
      assert.ok(transfer.snapshots[0]!.entryCount < KEYS + 20, 'only the lost chunks are sent twice');
    },
    /state machine safety/,
  ));

test('a transfer starts again if the receiver has restarted', async () => {
  const transfer = await Transfer.begin();
  const { world, follower } = transfer;
  world.cluster.kill(follower, 'power-loss');
  await world.run(world.cluster.start(follower));
  await transfer.finish();
  assert.equal(transfer.snapshots.length, 2);
});

test('a transfer starts again if the receiver refuses the request for its position', async () => {
  const transfer = await Transfer.begin();
  const { host } = transfer.follower.running!.node;
  const receiveBulk = host.receiveBulk.bind(host);
  host.receiveBulk = (header, source) => {
    if ('snapshot' in (JSON.parse(Buffer.from(header).toString()) as object)) receiveBulk(header, source);
    else source.refuse('the snapshot has a malformed header');
  };
  await transfer.interrupt();
  await transfer.finish();
  assert.equal(transfer.snapshots.length, 2);
});

test('a former leader ends its transfer, so that the next leader can begin', async () => {
  const transfer = await Transfer.begin();
  const { world, leader, follower } = transfer;
  const next = world.cluster.hosts.find((host) => host !== leader && host !== follower)!;
  await world.run(next.running!.node.engine.flush());
  next.running!.node.host.leadership.keep(world.group(next, 0));
  leader.running!.node.host.leadership.give(world.group(leader, 0), next.name);
  await transfer.finish();
  assert.ok(transfer.snapshots[0]!.entryCount < KEYS / 2);
});

test('the log that is retained for a transfer grows with the tables', () =>
  holdsUnlike('log-kept-size-fixed', async () => {
    const transfer = await Transfer.begin({ minKeptLogBytes: 128 * 1024 });
    await transfer.write(KEYS);
    await transfer.finish();
    assert.equal(transfer.snapshots.length, 1);
  }));

test('even a small log is not retained for a transfer if it takes half of the room on the disk', async () => {
  const transfer = await Transfer.begin();
  const { space } = transfer.leader.running!.node.engine;
  // The node must not count as full, and its log must get new segments.
  Object.defineProperties(space, { roomBytes: { value: 256 * 1024 }, surplusBytes: { value: Infinity } });
  await transfer.write(KEYS);
  await transfer.finish();
  assert.equal(transfer.snapshots.length, 2);
});
