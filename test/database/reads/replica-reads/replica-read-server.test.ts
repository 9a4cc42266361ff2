import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { Prng } from '../../../../sim/prng.ts';
import { itemsOf } from '../../../../src/database/reads/replica-reads/encoded-pages.ts';
import type { PartResponse, PartPage, PartRequest } from '../../../../src/encoding/codec/part-protocol.ts';
import { ReplicaReadServer } from '../../../../src/database/reads/replica-reads/replica-read-server.ts';
import { SimNode } from '../../../server/node/sim-node.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { NO_ROUND_TRIPS } from '../../../replication/peers/no-round-trips.ts';
import { QueuePool } from '../../../../src/ports/queue-pool.ts';

const ALL: PartPage = {
  range: { startKey: new Uint8Array(0), endKey: null, reverse: false, keysOnly: false },
  limit: 100,
  isLater: false,
};

afterEach(() => plantMutations([]));

class World {
  readonly at: SimNode;
  readonly server: ReplicaReadServer;

  constructor(at: SimNode) {
    this.at = at;
    this.server = new ReplicaReadServer({
      host: at.node.host,
      engine: at.node.engine,
      clock: at.machine.clock,
      roundTrips: NO_ROUND_TRIPS,
      queuePool: new QueuePool(),
    });
  }

  static async start(options: Parameters<typeof SimNode.start>[1] = {}): Promise<World> {
    return new World(await SimNode.start(SimMachine.first(new Prng(1)), options));
  }

  async put(key: string, value = '1'): Promise<number> {
    return (await this.at.run(this.at.put(key, value))).revision;
  }

  ask(revision: number, read: PartRequest['read'], options: Partial<PartRequest> = {}): Promise<PartResponse> {
    return this.server.handle({ revision, partitions: [0], indexes: [0], read, maxBytes: 1 << 20, ...options }, 2000);
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.at.run(promise);
  }

  /** Removes old versions that nothing keeps. */
  async compact(): Promise<void> {
    await this.put('other');
    await this.run(this.at.node.engine.compact());
  }
}

function keysOf({ page }: PartResponse): string[] {
  return itemsOf(page).map(({ key }) => Buffer.from(key).toString());
}

test('Rule reads-are-linearizable: a part is shown when the replica has applied all that it has to show, and not before', async () => {
  const world = await World.start();
  const revision = await world.put('a');
  const [group] = world.at.node.host.groups;
  const behind = { indexes: [group!.appliedIndex + 1] };
  const early = async (): Promise<boolean> => {
    let isAnswered = false;
    const answers = [world.ask(revision, ALL, behind), world.ask(revision, { keys: [Buffer.from('a')] }, behind)];
    const all = Promise.all(answers).then((found) => {
      isAnswered = true;
      return found;
    });
    await world.at.machine.scheduler.runFor(100);
    const wasEarly = isAnswered;
    await world.put('b');
    const [page, keys] = await world.run(all);
    assert.deepEqual([keysOf(page!), itemsOf(keys!.page).length], [['a'], 1]);
    return wasEarly;
  };
  assert.equal(await early(), false);
  plantMutations(['server-part-before-applied']);
  behind.indexes = [group!.appliedIndex + 1];
  assert.equal(await early(), true);
});

test('keys come in the order in which they were asked for, as many as fit; absent ones too', async () => {
  const world = await World.start();
  const names = ['c', 'none', 'a', 'b'];
  let revision = 0;
  for (const name of ['a', 'b', 'c']) revision = await world.put(name, `"${name.repeat(50)}"`);
  const read = { keys: names.map((name) => Buffer.from(name)) };
  const { page, done } = await world.run(world.ask(revision, read, { maxBytes: 60 }));
  assert.deepEqual(
    itemsOf(page).map((item) => (item.revision === 0 ? null : Buffer.from(item.value).toString()[1])),
    ['c', null, 'a'],
  );
  assert.equal(done, false);
  const rest = await world.run(world.ask(revision, { keys: read.keys.slice(3) }));
  assert.deepEqual([itemsOf(rest.page).length, rest.done], [1, true]);
});

test('what is not here is refused, and so are revisions whose history has gone', async () => {
  const cluster = ['n1', 'n2', 'n3', 'n4', 'n5'].map((nodeId) => ({ nodeId, host: nodeId, port: 9091 }));
  const world = await World.start({ cluster, partitions: 16 });
  const { groups } = world.at.node.host;
  const absent = groups.findIndex(({ isPresent }) => !isPresent);
  await assert.rejects(world.run(world.ask(1, ALL, { partitions: [absent] })), { code: 'not_leader' });
  const alone = await World.start({ historyWindowMs: 0 });
  const revision = await alone.put('a');
  await alone.compact();
  const historyFloor = alone.at.node.engine.history.floor;
  assert.ok(historyFloor > revision);
  const gone = { code: 'history_gone', extra: { minRevision: historyFloor } };
  await assert.rejects(alone.run(alone.ask(revision, ALL)), gone);
});

test('between the later pages of a stream its revision stays readable, until the reader seems to be gone', async () => {
  const world = await World.start({ historyWindowMs: 0 });
  for (const name of ['a', 'b', 'c']) await world.put(name);
  const revision = await world.put('d');
  await world.run(world.ask(revision, { ...ALL, limit: 1, isLater: true }));
  for (let i = 0; i < 3; i++) {
    await world.at.machine.scheduler.runFor(50_000);
    await world.compact();
    const later = { ...ALL, limit: 2, isLater: true };
    assert.deepEqual(keysOf(await world.run(world.ask(revision, later))), ['a', 'b']);
  }
  await world.at.machine.scheduler.runFor(70_000);
  await world.compact();
  await assert.rejects(world.run(world.ask(revision, ALL)), { code: 'history_gone' });
});
