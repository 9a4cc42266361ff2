import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { ClusterHealth } from '../../../../src/replication/groups/health/cluster-health.ts';
import { Leadership } from '../../../../src/replication/groups/host/leadership.ts';
import type { TurnSchedule } from '../../../../src/replication/groups/host/turn-schedule.ts';
import { WriteOrigins } from '../../../../src/replication/groups/host/write-origins.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.ts';
import { NO_MEMBER } from '../../../../src/replication/raft/entry.ts';
import { DEFAULT_RAFT_OPTIONS } from '../../../../src/replication/raft/options.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { GROUP, MemoryHost, newDisk } from '../../raft/memory-host.ts';

/**
 * Three members of a group. The first one leads, and its `leadership` has the goal to hand over to
 * the second.
 */
function cluster(): {
  readonly hosts: readonly MemoryHost[];
  readonly leadership: Leadership;
  readonly origins: WriteOrigins;
  readonly group: Group;
  readonly health: ClusterHealth;
  /** Monotonic time. */
  readonly time: { ms: number };
} {
  const configuration = initialConfiguration(['n1', 'n2', 'n3']);
  let turn = 1;
  const hosts = [1, 2, 3].map(
    (id) =>
      new MemoryHost(
        id,
        `n${id}`,
        newDisk(configuration),
        {},
        () => 0,
        () => ++turn,
      ),
  );
  const { raft } = hosts[0]!;
  while (raft.role === 'follower') raft.tick();
  settle(hosts);
  assert.equal(raft.role, 'leader');
  const group = { raft, groupId: 2, partition: 1, isServing: true } as Partial<Group> as Group;
  const turns = { schedule: () => undefined } as Partial<TurnSchedule> as TurnSchedule;
  const origins = new WriteOrigins(2, 'n1');
  const time = { ms: 0 };
  const clock = { monotonicMs: () => time.ms } as Partial<Clock> as Clock;
  const links = { jitterMs: 0, peerIds: [], isResponding: () => true, announceHealth: () => undefined };
  const health = new ClusterHealth({
    nodeId: 'n1',
    clock,
    logger: SILENT_LOGGER,
    links,
  });
  const leadership = new Leadership([group], clock, turns, origins, health);
  leadership.want([0, 1].map(() => ({ nodes: ['n1', 'n2', 'n3'], leader: 'n2' })));
  return { hosts, leadership, origins, group, health, time };
}

function settle(hosts: readonly MemoryHost[]): void {
  for (let i = 0; i < 20; i++) {
    for (const host of hosts) {
      const { messages } = host.collect();
      while (host.writes.length > 0) host.persistNext();
      for (const message of messages) hosts[message.to - 1]!.raft.step(message);
    }
  }
}

function asksForRepair({ raft }: MemoryHost, from: number): void {
  raft.step({ type: 'repair', group: GROUP, from, to: raft.id, term: raft.term, token: 5 });
}

test('Rule damaged-is-not-absent: balance leaves a group where it is while the member that should lead it repairs its log', () => {
  const { hosts, leadership } = cluster();
  const { raft } = hosts[0]!;
  asksForRepair(hosts[0]!, 2);
  leadership.balance(5);
  assert.equal(raft.transferee, NO_MEMBER);
  for (let i = 0; i < DEFAULT_RAFT_OPTIONS.electionTicks; i++) raft.tick();
  leadership.balance(10);
  assert.equal(raft.transferee, 2);
});

test('balance gives a group to the node through which its writes come, whatever its place among the voters', () => {
  const { hosts, leadership, origins } = cluster();
  const { raft } = hosts[0]!;
  for (let i = 0; i < 100; i++) origins.cameThrough(1, 'n3');
  leadership.balance(5);
  assert.equal(raft.transferee, 3);
});

test('balance leaves a group with the node through which its writes come, and where that is no voter spreads it', () => {
  const { hosts, leadership, origins } = cluster();
  const { raft } = hosts[0]!;
  for (let i = 0; i < 100; i++) origins.cameThrough(1, 'n1');
  // The node was a follower when the writes came.
  assert.equal(origins.tick(1, raft.lastIndex, null), 'n1');
  leadership.balance(5);
  assert.equal(raft.transferee, NO_MEMBER);
  for (let i = 0; i < 1000; i++) origins.cameThrough(1, 'n4');
  leadership.balance(10);
  assert.equal(raft.transferee, 2);
});

test('Rule damaged-is-not-absent: a node that leaves gives its groups to members that have their logs, and waits for no others', () => {
  const { hosts, leadership } = cluster();
  const { raft } = hosts[0]!;
  asksForRepair(hosts[0]!, 2);
  assert.equal(leadership.offerAll(), 1);
  assert.equal(raft.transferee, 3);
  // Member 3 says so after the leader has offered it the group.
  asksForRepair(hosts[0]!, 3);
  assert.equal(raft.transferee, NO_MEMBER);
  assert.equal(leadership.offerAll(), 0);
});

test('a node that leaves gives no group to a member that is being removed', () => {
  const { hosts, leadership } = cluster();
  const { raft } = hosts[0]!;
  assert.equal(typeof raft.proposeConfig({ remove: [2] }, 0), 'object');
  assert.equal(leadership.offerAll(), 1);
  assert.equal(raft.transferee, 3);
});

test('a node that was told to lead a group keeps it for ten minutes, wherever writes come in', () => {
  const { hosts, leadership, origins, group, time } = cluster();
  const { raft } = hosts[0]!;
  leadership.keep(group);
  for (let i = 0; i < 100; i++) origins.cameThrough(1, 'n3');
  time.ms = 599_999;
  leadership.balance(5);
  assert.equal(raft.transferee, NO_MEMBER);
  time.ms = 600_000;
  leadership.balance(10);
  assert.equal(raft.transferee, 3);
});

test('a group goes to the node that the ring wants to lead it, and stays while that one has no vote', () => {
  const { hosts, leadership } = cluster();
  const { raft } = hosts[0]!;
  const anywhere = { nodes: ['n1', 'n2', 'n3'], leader: null };
  leadership.want([anywhere, { nodes: ['n1', 'n2', 'n4'], leader: 'n4' }]);
  leadership.balance(5);
  assert.equal(raft.transferee, NO_MEMBER);
  leadership.want([anywhere, { nodes: ['n1', 'n2', 'n3'], leader: 'n3' }]);
  leadership.balance(10);
  assert.equal(raft.transferee, 3);
});

test('a group is given to the voter that was named, and kept no longer', () => {
  const { hosts, leadership, group } = cluster();
  const { raft } = hosts[0]!;
  leadership.keep(group);
  leadership.give(group, 'n3');
  assert.equal(raft.transferee, 3);
  assert.throws(() => leadership.give(group, 'n2'), { code: 'not_ready' });
  for (let i = 0; i < DEFAULT_RAFT_OPTIONS.electionTicks; i++) raft.tick();
  leadership.balance(10);
  assert.equal(raft.transferee, 2);
});

test('a group is not given to who has no vote, nor to who has not caught up or repairs its log', () => {
  const { hosts, leadership, group } = cluster();
  const { raft } = hosts[0]!;
  assert.throws(() => leadership.give(group, 'n4'), {
    code: 'leadership_refused',
    message: /"n4" cannot lead .* n1, n2, n3/,
  });
  asksForRepair(hosts[0]!, 2);
  assert.throws(() => leadership.give(group, 'n2'), { code: 'leadership_refused', message: /not caught up/ });
  raft.reportUnreachable(3);
  assert.throws(() => leadership.give(group, 'n3'), { code: 'leadership_refused', message: /unreachable/ });
  assert.equal(raft.transferee, NO_MEMBER);
});

test('a leader that is to be removed gives its group to a member that stays', () => {
  const { hosts, leadership, group } = cluster();
  const { raft } = hosts[0]!;
  leadership.want([]);
  assert.equal(leadership.transferBeforeRemoval(group), false, 'nobody knows who stays');
  leadership.want([group, group].map(() => ({ nodes: ['n3', 'n4', 'n5'], leader: 'n4' })));
  assert.equal(leadership.transferBeforeRemoval(group), true);
  assert.equal(raft.transferee, 3);
  settle(hosts);
  assert.equal(hosts[2]!.raft.role, 'leader');
});

test('Rule leaders-reach-their-zone: a group follows its writes only within the leader zone', () => {
  for (const [leaders, heir] of [
    [['n2'], 2],
    [['n2', 'n3'], 3],
  ] as const) {
    const { hosts, leadership, origins, group } = cluster();
    const goals = [group, group].map(() => ({ nodes: ['n1', 'n2', 'n3'], leader: 'n2' }));
    leadership.want(goals, { leaders, distant: [] });
    for (let i = 0; i < 100; i++) origins.cameThrough(1, 'n3');
    leadership.balance(5);
    assert.equal(hosts[0]!.raft.transferee, heir);
  }
});

test('a group goes to another node of the leader zone while its preferred one is away, unless it is in that zone', () => {
  for (const [leaders, heir] of [
    [['n2', 'n3'], 3],
    [['n1', 'n2', 'n3'], NO_MEMBER],
    [['n2'], NO_MEMBER],
  ] as const) {
    const { hosts, leadership, group } = cluster();
    const goals = [group, group].map(() => ({ nodes: ['n1', 'n2', 'n3'], leader: 'n2' }));
    leadership.want(goals, { leaders, distant: [] });
    hosts[0]!.raft.reportUnreachable(2);
    leadership.balance(5);
    assert.equal(hosts[0]!.raft.transferee, heir);
  }
});

test('a node of the leader zone that took no group gets the next one at once if it has been away since', () => {
  for (const wasAway of [false, true]) {
    const { hosts, leadership, group } = cluster();
    const { raft } = hosts[0]!;
    const goals = [group, group].map(() => ({ nodes: ['n1', 'n2', 'n3'], leader: 'n2' }));
    leadership.want(goals, { leaders: ['n2'], distant: ['n2'] });
    leadership.balance(5);
    for (let i = 0; i < DEFAULT_RAFT_OPTIONS.electionTicks; i++) raft.tick();
    leadership.balance(10);
    if (wasAway) leadership.peerDown('n2');
    leadership.balance(15);
    assert.equal(raft.transferee, wasAway ? 2 : NO_MEMBER);
  }
});

test('a node that took no group gets the next one at once when its zone becomes the leader zone', () => {
  const { hosts, leadership, group } = cluster();
  const { raft } = hosts[0]!;
  const goals = [group, group].map(() => ({ nodes: ['n1', 'n2', 'n3'], leader: 'n2' }));
  leadership.want(goals, { leaders: [], distant: ['n2'] });
  leadership.balance(5);
  for (let i = 0; i < DEFAULT_RAFT_OPTIONS.electionTicks; i++) raft.tick();
  leadership.balance(10);
  assert.equal(raft.transferee, NO_MEMBER);
  leadership.want(goals, { leaders: ['n2'], distant: ['n2'] });
  leadership.balance(15);
  assert.equal(raft.transferee, 2);
});

test('Rule leaders-reach-all-nodes: a transfer that failed before the link broke does not bar the only successor', () => {
  const { hosts, leadership, health } = cluster();
  const { raft } = hosts[0]!;
  leadership.balance(5);
  for (let i = 0; i < DEFAULT_RAFT_OPTIONS.electionTicks; i++) raft.tick();
  leadership.balance(10);
  const reports = new Map([['n3', { unreached: ['n1'], brokenLinks: ['n1'] }]]);
  health.brokenLinks.update(['n2', 'n3'], reports, new Map(), 0);
  leadership.evacuate(25);
  assert.equal(raft.transferee, NO_MEMBER);
  leadership.evacuate(30);
  assert.equal(raft.transferee, 2);
});
