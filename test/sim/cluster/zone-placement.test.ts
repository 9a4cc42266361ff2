import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import type { MapRequest } from '../../../src/replication/cluster/members/requests.ts';
import { zonesApply } from '../../../src/replication/cluster/members/zones.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { decodeConfiguration } from '../../../src/replication/raft/configuration-codec.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { linksOf, zoneOf, type ZoneLayout } from '../../../sim/cluster/zones/zone-layout.ts';

const GROUPS = 4;
const SETTLE_MS = 30_000;

/** A staged cluster, and what these tests ask about its zones. */
class World extends StagedCluster {
  readonly #layout: ZoneLayout;
  /** `group/node` of each replica that a change of members has named. */
  readonly named = new Set<string>();

  constructor(t: TestContext, zones: string, roundTripMs: number, more: Partial<ZoneLayout> = {}) {
    const layout = { zones, roundTripsMs: linksOf(zones, () => roundTripMs), ...more };
    super(1, { nodes: zones.length, groups: GROUPS }, undefined, undefined, layout);
    this.#layout = layout;
    t.after(() => this.cluster.stopAll());
    this.cluster.watchEntries((groupId, { kind, data }) => {
      if (kind !== 'config') return;
      for (const { nodeId } of decodeConfiguration(data).members) this.named.add(`${groupId}/${nodeId}`);
    });
  }

  /** Looks ten times a second. To look after each event would cost more than the cluster does. */
  override async until(what: string, isSo: () => boolean, limitMs: number = SETTLE_MS): Promise<void> {
    for (let waitedMs = 0; !isSo(); waitedMs += 100) {
      assert.ok(waitedMs < limitMs, `expected within ${limitMs} ms that ${what}`);
      await this.scheduler.runFor(100);
    }
  }

  zoneOf(nodeId: string): string {
    return zoneOf(this.#layout, nodeId);
  }

  hostsIn(zone: string): Host[] {
    return this.cluster.hosts.filter(({ name }) => this.zoneOf(name) === zone);
  }

  /** Each group as its leader has it. */
  led(hosts = this.cluster.hosts): Group[] {
    return hosts.flatMap(({ running }) => running?.node.host.allGroups.filter(({ isServing }) => isServing) ?? []);
  }

  /** `group/node` of all replicas, sorted. */
  get replicas(): string[] {
    const ofGroup = ({ groupId, raft }: Group): string[] =>
      raft.configuration.members.map((m) => `${groupId}/${m.nodeId}`);
    return this.led().flatMap(ofGroup).sort();
  }

  /** Waits until no group moves, and the zones of its voters are as the pattern says. */
  spread(partitions: RegExp, meta: RegExp): Promise<void> {
    const isSpread = ({ partition, raft: { configuration } }: Group): boolean => {
      const zones = configuration.voters.map((id) => this.zoneOf(configuration.member(id)!.nodeId));
      return !configuration.joint && (partition < 0 ? meta : partitions).test(zones.sort().join(''));
    };
    const isCalm = ({ running }: Host): boolean => {
      const moves = running?.node.membership.ledMoves;
      return moves !== null && (moves?.waiting ?? 0) + (moves?.moving ?? 0) === 0;
    };
    const isSo = (): boolean => this.led().filter(isSpread).length > GROUPS && this.cluster.hosts.every(isCalm);
    return this.until(`the voters are ${partitions} and ${meta}`, isSo);
  }

  ledFrom(zone: string, limitMs = 10_000): Promise<void> {
    return this.until(`zone ${zone} leads all groups`, () => this.led(this.hostsIn(zone)).length > GROUPS, limitMs);
  }

  async ask(request: MapRequest): Promise<void> {
    await this.run(this.metaLeader()!.running!.node.membership.request(request));
  }

  /** Restarts the node, and lets the cluster settle. */
  async restart(host: Host, zone: string): Promise<void> {
    this.cluster.kill(host, 'exit');
    host.zone = zone;
    await this.run(this.cluster.start(host));
    await this.until('all groups have leaders', () => this.led().length > GROUPS);
    await this.scheduler.runFor(1000);
  }

  /** Writes one key to each partition. The result checks that they are still there. */
  async fill(): Promise<() => Promise<void>> {
    const keys = Array.from({ length: GROUPS }, (_, partition) => this.keysOf(partition, 1)[0]!);
    for (const key of keys) assert.equal(await this.run(this.put(this.host('n1'), key, key)), 'ok');
    return async () => {
      const host = this.cluster.hosts.find(({ running }) => running !== null)!;
      for (const key of keys) assert.equal(await this.run(this.get(host, key)), key);
    };
  }

  /** Each replica that was made is needed: no data moved twice. */
  assertMovedOnce(before: readonly string[]): void {
    assert.notDeepEqual(this.replicas, before);
    const needed = new Set([...before, ...this.replicas]);
    assert.deepEqual(
      [...this.named].filter((replica) => !needed.has(replica)),
      [],
    );
  }
}

const ONE_IN_EACH = /^abc$/;
const FIVE_IN_THREE = /^(aabbc|aabcc|abbcc)$/;

test('Rule zones-count-together: a rolling restart with zones moves data once, after the last node', async (t) => {
  const world = new World(t, 'aabbc', 0, { startsUnnamed: true });
  await world.start();
  await world.spread(/^...$/, /^.....$/);
  const check = await world.fill();
  const before = world.replicas;
  for (const host of world.cluster.hosts) {
    assert.deepEqual(world.replicas, before);
    await world.restart(host, world.zoneOf(host.name));
  }
  await world.spread(ONE_IN_EACH, FIVE_IN_THREE);
  world.assertMovedOnce(before);

  const spread = world.replicas;
  await world.restart(world.host('n1'), '');
  assert.ok(zonesApply(world.metaLeader()!.running!.node.membership.map!), 'a forgotten flag does not end zones');
  assert.deepEqual(world.replicas, spread);
  await check();
});

test('Rule leaders-reach-their-zone: leaders reach a far zone under writes from elsewhere, and return after its loss', async (t) => {
  const world = new World(t, 'abc', 0, { roundTripsMs: { ab: 2, ac: 150, bc: 80 } });
  await world.start();
  await world.spread(ONE_IN_EACH, ONE_IN_EACH);
  await world.ask({ kind: 'leader-zone', zone: 'a' });
  await world.ledFrom('a');
  const [near, far] = [world.host('n1'), world.host('n3')];
  const key = world.keysOf(0, 1)[0]!;
  let written = 0;
  let isWriting = true;
  // 50 writes a second, which do not wait for each other.
  const write = (): void => {
    void world.put(near, key, 'v').then((code) => (written += code === 'ok' ? 1 : 0));
    if (isWriting) world.scheduler.schedule(20, write);
  };
  write();
  await world.scheduler.runFor(500);
  await world.ask({ kind: 'leader-zone', zone: 'c' });
  await world.ledFrom('c', 3000);
  const [terms, before] = [world.led().map(({ raft }) => raft.term), written];
  await world.scheduler.runFor(1500);
  assert.ok(written > before + 40);
  assert.deepEqual(
    world.led([far]).map(({ raft }) => raft.term),
    terms,
  );

  world.cluster.kill(far, 'power-loss');
  await world.until('the other zones lead', () => world.led().length > GROUPS, 5000);
  await world.run(world.cluster.start(far));
  await world.ledFrom('c');

  isWriting = false;
  // A node that shuts down refuses the groups that come back to it.
  await world.run(far.running!.node.host.leadership.handOver(1000));
  await world.scheduler.runFor(1500);
  await world.restart(far, 'c');
  await world.ledFrom('c');
});

test('the other zones replace a lost leader zone, which gets all back, and ends with its last node', async (t) => {
  const world = new World(t, 'aabbcc', 0, { deadAfterMs: 3000 });
  await world.start();
  await world.spread(ONE_IN_EACH, FIVE_IN_THREE);
  await world.ask({ kind: 'leader-zone', zone: 'c' });
  await world.ledFrom('c');
  await world.spread(ONE_IN_EACH, /^aabcc$/);
  const check = await world.fill();
  const [before, lost] = [world.replicas, world.hostsIn('c')];

  for (const host of lost) world.cluster.kill(host, 'power-loss');
  await world.spread(/^a[ab]b$/, /^aab/);
  await check();
  await world.run(Promise.all(lost.map((host) => world.cluster.start(host))));
  await world.spread(ONE_IN_EACH, /^aabcc$/);
  await world.ledFrom('c');
  assert.deepEqual(world.replicas, before);

  for (const { name } of lost) await world.run(world.leave(world.host(name)));
  await world.spread(/^a[ab]b$/, /^a+b+$/);
  assert.equal(world.metaLeader()!.running!.node.membership.map!.leaderZone, undefined);
  await check();
});

test('a node that stays down is a missing copy, also if no spare node can replace it', async (t) => {
  const world = new World(t, 'abc', 0, { deadAfterMs: 10_000 });
  await world.start();
  await world.spread(ONE_IN_EACH, ONE_IN_EACH);
  const [first, , last] = world.cluster.hosts;
  const missing = () => first!.running!.node.membership.redundancy!.missingCopies;
  world.cluster.kill(last!, 'power-loss');
  await world.scheduler.runFor(8000);
  assert.equal(missing(), 0);
  await world.until('a copy is missing', () => missing() === 1);
  await world.run(world.cluster.start(last!));
  await world.until('the copy is back', () => missing() === 0);
});
