import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { deletionOf, keyed, named, putOf, putOperation, write, writePoisoned } from '../../../sim/writing.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { Answer, PlainWrite, Command, Outcome, Sender } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import type { Service } from '../../../src/database/service/service.ts';
import type { Work } from '../../../src/database/writes/step.ts';
import { NO_MEMBER } from '../../../src/replication/raft/entry.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';

const REQUEST_TIMEOUT_MS = 10_000;
const LARGE = JSON.stringify('x'.repeat(2000));
const RAW = Uint8Array.of(0, 255, 1, 254);

class World extends StagedCluster {
  leader!: Host;
  others: Host[] = [];

  static async start(nodes = 3): Promise<World> {
    const layout = { zones: 'a'.repeat(nodes), roundTripsMs: {}, startsUnnamed: true };
    const world = new World(1, { nodes, groups: 1, replicationFactor: nodes }, undefined, undefined, layout);
    for (const host of world.cluster.hosts)
      host.changeOptions = (options) => ({ ...options, requestTimeoutMs: REQUEST_TIMEOUT_MS });
    await world.start();
    await world.scheduler.runFor(2000);
    world.leader = world.cluster.leaderOf(0)!;
    world.others = world.cluster.hosts.filter((host) => host !== world.leader);
    return world;
  }

  get service(): Service {
    return serviceOf(this.leader);
  }

  /** The leader appends the entries of `send` without a quorum, and hears of its successor `cutMs` later. */
  async discard<T>(entryCount: number, send: () => Promise<T>, cutMs = 3000): Promise<T> {
    this.cutOff(this.leader);
    const sent = send();
    await this.scheduler.runFor(100);
    assert.equal(this.group(this.leader, 0).pendingCount, entryCount);
    await this.scheduler.runFor(cutMs);
    this.cluster.network.healAll();
    return this.run(sent);
  }

  /** The text of each key's value at another node than the first leader. */
  async textsOf(keys: readonly string[]): Promise<(string | null)[]> {
    const versions = await this.run(Promise.all(keys.map((key) => this.versionOf(key))));
    return versions.map((version) => version && Buffer.from(version.value).toString());
  }

  versionOf(key: string) {
    return serviceOf(this.others[0]!).get(keyOf(key), { at: 0 });
  }
}

const serviceOf = (host: Host) => host.running!.node.service;
const keyOf = (key: string) => hashKey(Buffer.from(key), 1);
const batchOf = (...operations: PlainWrite[]): Command => ({ kind: 'batch', operations });

function incrementOf(key: string): Command {
  return { kind: 'txn', compares: [], success: [{ kind: 'increment', key: keyOf(key), path: '', by: 1 }], failure: [] };
}

function codesOf(outcome: Outcome): string {
  return outcome instanceof CairnError ? outcome.code : (outcome.results?.map(codesOf).join() ?? 'ok');
}

test('rule discarded-writes-are-repeated: each kind of command keeps every byte', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const { service } = world;
  const { schemas, etcd } = world.leader.running!.node;
  await world.run(etcd.keyspace.enable());
  await world.run(schemas.set({ prefix: 'number:', mode: 'enforce', schema: '{"type":"number"}' }));
  const existing = ['deleted', 'deleted in a batch', 'unchanged', 'patched', 'taken', 'count', '{etcd}/a'];
  for (const key of existing) await world.run(write(service, putOf(1, key, key === 'patched' ? '{"a":1}' : '1')));
  await world.run(write(service, deletionOf(1, 'unchanged')));
  const { revision: upTo } = (await world.run(write(service, putOf(1, 'unchanged', '1')))) as Answer;
  await world.run(write(service, putOf(1, 'absent', '1')));
  await world.run(write(service, deletionOf(1, 'absent')));
  const session = { client: new Uint8Array(16), slot: 0, sequence: 1, repeated: false };
  const [patch, condition] = [Buffer.from('{"b":2}'), { absent: true } as const];
  const commands: Command[] = [
    putOf(1, 'small', '"small"'),
    putOf(1, 'large', LARGE),
    putOf(1, 'raw', RAW.slice(), { contentType: 'image/png', ttlSeconds: 3600 }),
    putOf(1, '{etcd}/a', '"etcd"'),
    deletionOf(1, 'deleted'),
    { kind: 'patch', format: 'merge', key: keyOf('patched'), patch, expiry: null, condition: null },
    incrementOf('count'),
    { kind: 'deleteUnchanged', keys: [keyOf('unchanged')], upTo },
    batchOf(putOperation(1, 'b1', '1'), deletionOf(1, 'deleted in a batch'), putOperation(1, 'b2', LARGE)),
    batchOf(putOperation(1, 'number:bad', '"text"'), putOperation(1, 'number:good', '3')),
    batchOf(deletionOf(1, 'absent'), putOperation(1, 'b3', '4')),
  ];
  const outcomes = await world.discard(commands.length + 2, () =>
    Promise.all([
      ...commands.map((command) => writePoisoned(service, command)),
      writePoisoned(named(service, session), putOf(1, 'named', '5')),
      writePoisoned(named(service, { ...session, slot: 1, repeated: true }), putOf(1, 'taken', '6', { condition })),
    ]),
  );
  const expected = [...Array<string>(8).fill('ok'), 'ok,ok,ok', 'schema_violation,ok', 'ok,ok', 'ok'];
  assert.deepEqual(outcomes.map(codesOf), [...expected, 'precondition_failed']);
  const values = {
    ...{ small: '"small"', large: LARGE, '{etcd}/a': '"etcd"', deleted: null, patched: '{"a":1,"b":2}', count: '2' },
    ...{ unchanged: null, b1: '1', 'deleted in a batch': null, b2: LARGE, 'number:bad': null, 'number:good': '3' },
    ...{ absent: null, b3: '4', named: '5', taken: '1' },
  };
  assert.deepEqual(await world.textsOf(Object.keys(values)), Object.values(values));
  const raw = (await world.run(world.versionOf('raw')))!;
  assert.deepEqual([Uint8Array.from(raw.value), raw.contentType, raw.expiresAtMs > 0], [RAW, 'image/png', true]);
});

test('a discarded write with an Idempotency-Key is repeated, and its retry gets the same response', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const send = () => writePoisoned(keyed(world.service, 'once'), incrementOf('count'));
  const first = await world.discard(1, send);
  assert.equal((first as Answer).revision, ((await world.run(send())) as Answer).revision);
  assert.deepEqual(await world.textsOf(['count']), ['1']);
});

test('the batches of a discarded shared entry are repeated with the rights of their own senders', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const forbidden = new CairnError('forbidden', 'the rights were revoked');
  const revoked: Sender = { refusal: () => forbidden, commandRefusal: () => forbidden };
  const allowed: Sender = { refusal: () => null, commandRefusal: () => null };
  const send = (name: string, sender: Sender) => {
    const operations = [1, 2].map((n) => putOperation(1, name + n, `"${name}${n}"`));
    return write(world.service, { kind: 'batch', operations, mayShare: true, sender });
  };
  const outcomes = await world.discard(1, () =>
    Promise.all([send('a', allowed), send('b', revoked), send('c', allowed)]),
  );
  assert.deepEqual(outcomes.map(codesOf), ['ok,ok', 'forbidden,forbidden', 'ok,ok']);
  assert.deepEqual(await world.textsOf(['a1', 'a2', 'b1', 'c1', 'c2']), ['"a1"', '"a2"', null, '"c1"', '"c2"']);
});

test('a node repeats a forwarded write that its leader reports as discarded', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const { leader, cluster } = world;
  for (const other of world.others) cluster.network.cut(leader.name, other.name);
  const writing = write(serviceOf(world.others[0]!), incrementOf('count'));
  await world.until('the leader has the write', () => world.group(leader, 0).pendingCount === 1);
  await world.until('another node leads', () => world.others.some((host) => world.group(host, 0).isServing));
  cluster.network.healAll();
  assert.equal(codesOf(await world.run(writing)), 'ok');
  assert.deepEqual(await world.textsOf(['count']), ['1']);
});

test('a write that arrives just before the discard of an earlier write does not pass it', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const { leader } = world;
  const group = world.group(leader, 0);
  world.cutOff(leader);
  const writes = [write(world.service, putOf(1, 'key', '"old"'))];
  await world.scheduler.runFor(2500);
  leader.logWriteMs = 100;
  world.cluster.network.healAll();
  await world.until('the node knows its successor', () => group.raft.leader !== NO_MEMBER);
  assert.equal(group.pendingCount, 1);
  writes.push(write(world.service, putOf(1, 'key', '"new"')));
  assert.deepEqual((await world.run(Promise.all(writes))).map(codesOf), ['ok', 'ok']);
  assert.deepEqual(await world.textsOf(['key']), ['"new"']);
});

test('writes that wait for a leader keep their order, also among the writes that arrive later', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  world.cutOff(world.leader);
  await world.scheduler.runFor(3000);
  const writes: Promise<Outcome>[] = [];
  let isAnswered = false;
  for (let i = 0; !isAnswered; i++) {
    if (i === 20) world.cluster.network.healAll();
    writes.push(write(world.service, putOf(1, 'key', String(i))).finally(() => (isAnswered = true)));
    await world.scheduler.runFor(7);
  }
  const revisions = (await world.run(Promise.all(writes))).map((outcome) => (outcome as Answer).revision);
  assert.deepEqual(
    revisions.flatMap((revision, i) => (revision > (revisions[i - 1] ?? 0) ? [] : [i])),
    [],
  );
});

test('writes of one step keep their order if the leader becomes ready among them', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  for (const refusals of [1, 2, 3]) {
    let attempts = 0;
    world.leader.running!.node.writer.hold = () => (attempts++ < refusals ? new CairnError('not_ready', 'held') : null);
    const writes = ['1', '2', '3'].map((value) => write(world.service, putOf(1, 'key', value)));
    const revisions = (await world.run(Promise.all(writes))).map((outcome) => (outcome as Answer).revision);
    assert.deepEqual(
      revisions,
      revisions.toSorted((a, b) => a - b),
    );
  }
});

test('a handover rejects a waiting deletion that finds nothing, like the put before it', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const successor = world.others[0]!;
  const { host, writer } = world.leader.running!.node;
  // The handover outlasts a ReadIndex round.
  successor.machine.events.pause();
  host.leadership.give(world.group(world.leader, 0), successor.name);
  const writes = [putOf(1, 'key', '1'), deletionOf(1, 'key')].map((command) => writer.execute(0, command));
  assert.deepEqual((await world.run(Promise.all(writes))).map(codesOf), ['not_ready', 'not_ready']);
});

test('a write that reads a damaged table holds no other write back', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const { writer } = world.leader.running!.node;
  const notReady = new CairnError('not_ready', 'the table is damaged', { extra: { isDamaged: true } });
  const isDamaged = (work: Work) => work.kind === 'put' && Buffer.from(work.key.bytes).toString() === 'damaged';
  const [writeLater, writeNow] = [writer.write.bind(writer), writer.writeNow.bind(writer)];
  writer.write = (partition, work, done) => (isDamaged(work) ? notReady : writeLater(partition, work, done));
  writer.writeNow = (partition, work, ...rest) => (isDamaged(work) ? notReady : writeNow(partition, work, ...rest));
  const services = [world.service, serviceOf(world.others[0]!)];
  const stuck = services.map((service) => write(service, putOf(1, 'damaged', '1')));
  const beganMs = world.scheduler.nowMs;
  for (let i = 0; i < 10; i++) {
    for (const service of services)
      assert.equal(codesOf(await world.run(write(service, putOf(1, 'other', '1')))), 'ok');
  }
  assert.ok(world.scheduler.nowMs - beganMs < 500, `${world.scheduler.nowMs - beganMs} ms`);
  writer.write = writeLater;
  assert.deepEqual((await world.run(Promise.all(stuck))).map(codesOf), ['ok', 'ok']);
});

test('a discarded write keeps the deadline of its first attempt', async (t) => {
  const world = await World.start();
  t.after(() => world.cluster.stopAll());
  const { leader, scheduler } = world;
  world.cutOff(leader);
  const writing = write(world.service, putOf(1, 'late', '1'));
  // No node takes the repeated write.
  for (const { running } of world.cluster.hosts) running!.node.writer.readOnly = new CairnError('not_ready', 'not yet');
  const deadlineMs = scheduler.nowMs + REQUEST_TIMEOUT_MS;
  await scheduler.runFor(2500);
  world.cluster.network.healAll();
  assert.equal(codesOf(await world.run(writing)), 'unavailable');
  assert.ok(Math.abs(scheduler.nowMs - deadlineMs) < 200, `${scheduler.nowMs - deadlineMs} ms after the deadline`);
});

/**
 * Of five nodes, only one follower gets the leader's entry. A rival without the entry leads briefly, and truncates the
 * first leader's log. Then that follower leads, and commits the entry. Resolves with the counter that the entry raises.
 */
async function countAfterTruncation(): Promise<string | null> {
  const world = await World.start(5);
  const { leader, cluster } = world;
  const [holder, ...rest] = world.others as [Host, ...Host[]];
  const raftOf = (host: Host) => world.group(host, 0).raft;
  const separate = (...sides: Host[][]) => {
    cluster.network.healAll();
    cluster.network.streams.split(...sides.map((side) => side.map(({ name }) => name)));
  };
  const breakLinks = (a: Host, others: Host[]) => {
    for (const b of others) cluster.network.streams.breakConnections(a.name, b.name);
  };
  try {
    separate([leader, holder], rest);
    const writing = write(world.service, incrementOf('count'));
    const { lastIndex, term } = raftOf(leader);
    await world.until('the follower has the entry', () => raftOf(holder).lastIndex === lastIndex);
    await world.until('a rival leads', () => rest.some((host) => raftOf(host).role === 'leader'));
    const rival = rest.find((host) => raftOf(host).role === 'leader')!;
    const voters = rest.filter((host) => host !== rival);
    breakLinks(leader, voters);
    breakLinks(rival, [holder, ...voters]);
    separate([leader, rival], [holder, ...voters]);
    await world.until('the entry is truncated', () => raftOf(leader).termAt(lastIndex) > term, 1000);
    await world.until('the follower leads', () => world.group(holder, 0).isServing, 5000);
    cluster.network.healAll();
    assert.equal(codesOf(await world.run(writing)), 'ok');
    return (await world.textsOf(['count']))[0]!;
  } finally {
    cluster.stopAll();
  }
}

test('rule discarded-writes-are-repeated: a truncated entry that commits later is not repeated', () =>
  holdsUnlike(
    'replica-truncated-discarded',
    async () => assert.equal(await countAfterTruncation(), '1'),
    /'2' !== '1'/,
  ));
