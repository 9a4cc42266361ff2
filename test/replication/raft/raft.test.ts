import assert from 'node:assert/strict';
import { test } from 'node:test';
import { initialConfiguration, type DataDirectory } from '../../../src/replication/raft/configuration.ts';
import { ENTRY_OVERHEAD_BYTES, MEMBERS_PER_TERM } from '../../../src/replication/raft/entry.ts';
import type { Message } from '../../../src/replication/raft/message.ts';
import { DEFAULT_RAFT_OPTIONS } from '../../../src/replication/raft/options.ts';
import type { MemberProgress } from '../../../src/replication/raft/raft.ts';
import { GROUP, MemoryHost, newDisk, type MemoryHostOptions } from './memory-host.ts';

let turn = 1;

function newMember(nodeId: string): DataDirectory {
  return { nodeId, incarnation: `disk of ${nodeId}` };
}

function hostOf(id: number, voters: number, options: MemoryHostOptions = {}): MemoryHost {
  const configuration = initialConfiguration(Array.from({ length: voters }, (_, i) => `n${i + 1}`));
  return new MemoryHost(
    id,
    `n${id}`,
    newDisk(configuration),
    options,
    () => 0,
    () => turn,
  );
}

/** Three voters that keep at most this many bytes of applied entries in memory. */
function hostsWithMemory(maxBytesInMemory: number): MemoryHost[] {
  return [1, 2, 3].map((id) => hostOf(id, 3, { maxBytesInMemory }));
}

/** Delivers messages until the cores have no more. Messages that `passes` refuses are lost. */
function settle(hosts: readonly MemoryHost[], passes: (message: Message) => boolean = () => true): void {
  for (let quiet = false; !quiet;) {
    quiet = true;
    for (const host of hosts) {
      const { messages } = host.collect();
      turn++;
      while (host.writes.length > 0) {
        host.persistNext();
        quiet = false;
      }
      for (const message of messages) {
        if (passes(message)) hosts.find(({ id }) => id === message.to)?.raft.step(message);
        quiet = false;
      }
    }
  }
}

function elect(hosts: readonly MemoryHost[]): MemoryHost {
  for (let i = 0; i < 20; i++) hosts[0]!.raft.tick();
  settle(hosts);
  assert.equal(hosts[0]!.raft.role, 'leader');
  return hosts[0]!;
}

test('Rule later-term-steps-down: messages of another group, for another member or from itself are ignored', () => {
  const host = hostOf(1, 3);
  const notice = { type: 'term_notice', group: GROUP, from: 2, to: 1, term: 9 } as const;
  for (const stray of [
    { ...notice, group: GROUP + 1 },
    { ...notice, to: 3 },
    { ...notice, from: 1 },
  ]) {
    host.raft.step(stray);
    assert.equal(host.raft.term, 0);
  }
  host.raft.step(notice);
  assert.equal(host.raft.term, 9);
});

test('Rule new-directory-new-member: a member that is not in the configuration raises no term', () => {
  const host = hostOf(1, 3);
  host.raft.step({ type: 'term_notice', group: GROUP, from: MEMBERS_PER_TERM + 1, to: 1, term: 9 });
  assert.equal(host.raft.term, 0);
});

test('Rule revisions-only-rise: a leader begins above what the quorum that elected it has promised', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  hosts[1]!.promised = 7000;
  const leader = elect([hosts[0]!, hosts[1]!]);
  assert.equal(leader.raft.electionClock, 7000);
  assert.ok(leader.raft.lastRevision > 7000);
});

test('Rule revisions-only-rise: a leader does not begin above the wall clocks of those that elected it, nor its own', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  for (const host of hosts.slice(0, 2)) host.clock = 7_000_000;
  const leader = elect([hosts[0]!, hosts[1]!]);
  assert.ok(leader.raft.electionClock < 7_000_000);
});

test('a leader is told the wall clocks of the others, whatever they promised', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const leader = elect(hosts);
  hosts[1]!.promised = 9_000_000;
  hosts[1]!.clock = 5000;
  leader.propose(new Uint8Array(1));
  settle(hosts);
  assert.equal(leader.raft.progress.find(({ id }) => id === 2)!.clock, 5000);
});

test('Rule revisions-only-rise: a read is confirmed only when the clock it relies on is bound on a quorum of disks', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const leader = elect(hosts);
  leader.clock = 90_000;
  assert.ok(leader.raft.readIndex(1));
  const { messages, persist } = leader.collect();
  turn++;
  assert.equal(persist?.clockBound, 90_000);
  const heartbeats = messages.filter(({ type }) => type === 'heartbeat');
  assert.equal(heartbeats.length, 2);
  const [, follower] = hosts;
  follower!.raft.step(heartbeats.find(({ to }) => to === 2)!);
  // The follower's answer waits for its disk too.
  assert.equal(follower!.collect().messages.length, 0);
  assert.equal(follower!.promised, 90_000);
  follower!.persistNext();
  const answers = follower!.collect().messages;
  assert.deepEqual(
    answers.map(({ type }) => type),
    ['heartbeat_reply'],
  );
  leader.raft.step(answers[0]!);
  assert.deepEqual(leader.collect().reads, []);
  turn++;
  leader.persistNext();
  assert.deepEqual(leader.collect().reads, [{ token: 1, index: 1, clock: 90_000 }]);
  assert.equal(leader.raft.confirmedClock, 90_000);
});

test('a leader refuses proposals when too much is not committed, and takes them again', () => {
  const hosts = [hostOf(1, 2, { maxUncommittedBytes: 500 }), hostOf(2, 2)];
  const leader = elect(hosts);
  // A single entry of any size is taken.
  assert.notEqual(typeof leader.propose(new Uint8Array(2000)), 'string');
  assert.equal(leader.propose(new Uint8Array(1)), 'overloaded');
  settle(hosts);
  assert.notEqual(typeof leader.propose(new Uint8Array(1)), 'string');
  assert.equal(hosts[1]!.propose(new Uint8Array(1)), 'not_leader');
});

test('uncommitted bytes count until they are committed or the leader steps down', () => {
  const hosts = [hostOf(1, 2), hostOf(2, 2)];
  const leader = elect(hosts);
  settle(hosts);
  assert.equal(leader.uncommitted.total, 0);
  leader.propose(new Uint8Array(100));
  assert.ok(leader.uncommitted.total >= 100);
  settle(hosts);
  assert.equal(leader.uncommitted.total, 0);
  leader.propose(new Uint8Array(100));
  leader.raft.becomeFollower(leader.raft.term, 0);
  assert.equal(leader.uncommitted.total, 0);
  for (const host of hosts) for (let i = 0; i < 20; i++) host.raft.tick();
  settle(hosts, ({ type }) => type === 'vote' || type === 'vote_reply');
  assert.equal(leader.raft.role, 'leader');
  assert.ok(leader.uncommitted.total >= 100, 'uncommitted bytes of an earlier leader count for the next one');
});

test('proposals of one loop turn travel in one message to each follower', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const leader = elect(hosts);
  for (let i = 0; i < 64; i++) leader.propose(new Uint8Array(8));
  const appends = leader.collect().messages.filter((message): message is Message & { type: 'append' } => {
    return message.type === 'append';
  });
  assert.deepEqual(
    appends.map(({ entries }) => entries.length),
    [64, 64],
  );
});

test('an idle group has nothing ready', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  elect(hosts);
  for (const host of hosts) assert.equal(host.raft.hasReady, false);
  hosts[1]!.raft.tick();
  assert.equal(hosts[1]!.raft.hasReady, false);
});

test('a read from disk includes the applied entries in memory, which may leave memory meanwhile', () => {
  // The entries 4 to 6 stay in memory.
  const hosts = hostsWithMemory(3 * (ENTRY_OVERHEAD_BYTES + 1));
  const leader = elect(hosts);
  for (let i = 0; i < 5; i++) {
    leader.propose(new Uint8Array([i]));
    settle(hosts.slice(0, 2));
  }
  leader.raft.reportUnreachable(3);
  assert.deepEqual(leader.collect().loads, [{ follower: 3, from: 2, to: 6, maxBytes: 1_048_576 }]);
});

test('Rule transfers-resume: after a snapshot, the log is retained and read in large steps until the member has caught up', () => {
  const hosts = hostsWithMemory(0);
  const [leader, member] = [elect(hosts), hosts[2]!];
  const { raft } = leader;
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) leader.propose(new Uint8Array(600_000));
    settle(hosts.slice(0, 2));
  };
  write(1);
  leader.flush();
  leader.compact(2);
  raft.reportUnreachable(3);
  assert.deepEqual(leader.collect().snapshotsTo, [3]);
  const [snapshot, data] = [leader.snapshotMeta(), leader.machine];
  raft.snapshotBegun(3, snapshot.index);
  assert.equal(raft.neededAbove, 2, 'although all later entries are in memory');
  write(12);
  leader.loadsAtOnce = false;
  member.receive({ type: 'snapshot', group: GROUP, from: 1, to: 3, term: raft.term, snapshot }, data);
  settle(hosts);
  const matches: number[] = [];
  const progress = (): MemberProgress => raft.progress.find(({ id }) => id === 3)!;
  while (leader.loads.length > 0) {
    assert.ok(raft.isCopying && !progress().caughtUp);
    leader.answerLoad();
    settle(hosts, (message) => message.type !== 'append' || message.entries.length <= 1);
    matches.push(progress().match);
  }
  assert.deepEqual(matches, [3, 9, 14]);
  assert.ok(!raft.isCopying && progress().caughtUp);
  assert.equal(raft.neededAbove, Infinity);
});

test('a slow follower is fed from disk when its entries are not in memory, and by a snapshot when they are nowhere', () => {
  const hosts = hostsWithMemory(0);
  const leader = elect(hosts);
  for (let i = 0; i < 5; i++) {
    leader.propose(new Uint8Array([i]));
    settle(hosts.slice(0, 2));
  }
  // All messages to 3 are lost.
  leader.raft.reportUnreachable(3);
  const { loads } = leader.collect();
  assert.deepEqual(loads, [{ follower: 3, from: 2, to: 6, maxBytes: 1_048_576 }]);
  settle(hosts);
  assert.equal(hosts[2]!.machine.digest, leader.machine.digest);

  leader.propose(new Uint8Array([9]));
  settle(hosts.slice(0, 2));
  leader.flush();
  leader.compact(7);
  leader.raft.reportUnreachable(3);
  assert.deepEqual(leader.collect().snapshotsTo, [3]);
});

test('a deposed leader asks for no snapshots, which would be sent under the next term', () => {
  const hosts = hostsWithMemory(0);
  const leader = elect(hosts);
  leader.propose(new Uint8Array(1));
  settle(hosts.slice(0, 2));
  leader.raft.reportUnreachable(3);
  const { loads } = leader.raft.ready();
  assert.equal(loads.length, 1);
  // In one loop turn the log says that the entries are gone, and another member is of a later term.
  leader.raft.entriesLoaded(3, loads[0]!.from, null);
  leader.raft.step({ type: 'term_notice', group: GROUP, from: 2, to: 1, term: 9 });
  assert.deepEqual(leader.raft.ready().snapshotsTo, []);
});

test('a new leader expects its snapshot until the member has the first entry that the leader could not read', () => {
  const hosts = hostsWithMemory(0);
  const first = elect(hosts);
  for (let i = 0; i < 5; i++) first.propose(new Uint8Array(1));
  settle(hosts.slice(0, 2));
  first.raft.transferLeadership(2);
  settle(hosts.slice(0, 2));
  const { raft } = hosts[1]!;
  const envelope = { group: GROUP, from: 3, to: 2, term: raft.term, clock: 0 };
  raft.step({ type: 'append_reject', ...envelope, rejectedIndex: 6, hintIndex: 1, hintTerm: 1, lost: false });
  raft.entriesLoaded(3, raft.ready().loads[0]!.from, null);
  assert.deepEqual(raft.ready().snapshotsTo, [3]);
  raft.snapshotBegun(3, 7);
  // The first acknowledgement of the term only confirms what the member had before.
  raft.step({ type: 'append_reply', ...envelope, index: 1 });
  assert.ok(raft.expectsSnapshot(3, 7));
  raft.step({ type: 'append_reply', ...envelope, index: 7 });
  assert.ok(!raft.expectsSnapshot(3, 7));
});

const TIMEOUT = DEFAULT_RAFT_OPTIONS.electionTicks;

/**
 * A leader whose log no longer has the entries that member 3 lacks. 'on disk': its core does not
 * know that they are gone.
 */
function leaderWithoutEntriesFor(hosts: readonly MemoryHost[], where: 'everywhere' | 'on disk'): MemoryHost {
  const leader = elect(hosts);
  for (let i = 0; i < 5; i++) leader.propose(new Uint8Array([i]));
  settle(hosts.slice(0, 2));
  leader.flush();
  if (where === 'everywhere') leader.compact(6);
  else leader.disk.base = { index: 6, term: 1, revision: leader.raft.lastRevision };
  leader.raft.reportUnreachable(3);
  return leader;
}

/** Counts the snapshots that the leader sends during so many election timeouts. All are refused. */
function refusedSnapshots(hosts: readonly MemoryHost[], timeouts: number, wasBegun = true): number {
  const leader = hosts[0]!;
  let count = 0;
  for (let tick = 0; tick < timeouts * TIMEOUT; tick++) {
    for (const { raft } of hosts) raft.tick();
    settle(hosts);
    for (const member of leader.snapshotsTo.splice(0)) {
      count++;
      leader.raft.reportSnapshot(member, wasBegun);
    }
  }
  assert.equal(leader.raft.role, 'leader');
  return count;
}

test('a log segment can be released while a snapshot that covers its entries is being installed', () => {
  const hosts = hostsWithMemory(0);
  const snapshot = leaderWithoutEntriesFor(hosts, 'everywhere').snapshotMeta();
  const { raft } = hosts[2]!;
  raft.step({ type: 'snapshot', group: GROUP, from: 1, to: 3, term: 1, snapshot });
  raft.compact(4);
  assert.deepEqual([raft.appliedIndex, raft.baseIndex], [1, 6]);
  assert.throws(() => raft.compact(7), /only applied entries are compacted/);
});

for (const where of ['everywhere', 'on disk'] as const) {
  test(`the waits between snapshots to a member that refuses them grow (entries gone ${where})`, () => {
    const hosts = hostsWithMemory(0);
    const leader = leaderWithoutEntriesFor(hosts, where);
    // The waits are 1, 2, 4, 8, 16, 30, 30... election timeouts.
    assert.equal(refusedSnapshots(hosts, 8), 4);
    assert.equal(refusedSnapshots(hosts, 200), 7);
    // It takes one.
    const snapshot = leader.snapshotMeta();
    const { raft } = leader;
    hosts[2]!.receive({ type: 'snapshot', group: GROUP, from: 1, to: 3, term: raft.term, snapshot }, leader.machine);
    settle(hosts);
    assert.equal(leader.raft.progress[1]!.state, 'replicate');
  });
}

for (const [role, silentTicks] of [
  ['follower', 15],
  ['pre_candidate', 20],
] as const) {
  test(`Rule pre-vote-and-check-quorum: a late snapshot of a lost leader does not keep a ${role} from voting`, () => {
    const hosts = hostsWithMemory(0);
    const lost = leaderWithoutEntriesFor(hosts, 'everywhere');
    refusedSnapshots(hosts, 1);
    const [, complete, behind] = hosts as [MemoryHost, MemoryHost, MemoryHost];
    for (let i = 0; i < silentTicks; i++) behind.raft.tick();
    settle([behind]);
    assert.equal(behind.raft.role, role);
    const snapshot = lost.snapshotMeta();
    behind.receive({ type: 'snapshot', group: GROUP, from: 1, to: 3, term: lost.raft.term, snapshot }, lost.machine);
    for (let i = silentTicks; i < DEFAULT_RAFT_OPTIONS.electionTicks; i++) behind.raft.tick();
    settle([behind]);
    assert.equal(elect([complete, behind]), complete);
  });
}

test('a member that was away for an election timeout is sent a snapshot as soon as it is back', () => {
  const hosts = hostsWithMemory(0);
  leaderWithoutEntriesFor(hosts, 'everywhere');
  refusedSnapshots(hosts, 40);
  refusedSnapshots(hosts.slice(0, 2), 60);
  assert.ok(refusedSnapshots(hosts, 2) > 0);
});

test('the wait for a snapshot does not grow when other snapshots are in progress', () => {
  const hosts = hostsWithMemory(0);
  leaderWithoutEntriesFor(hosts, 'everywhere');
  assert.ok(refusedSnapshots(hosts, 20, false) >= 19);
});

test('a member that the quorum needs gets a snapshot every election timeout, whatever it refused', () => {
  const hosts = hostsWithMemory(0);
  const leader = leaderWithoutEntriesFor(hosts, 'everywhere');
  refusedSnapshots(hosts, 100);
  const two = [hosts[0]!, hosts[2]!];
  refusedSnapshots(two, 2);
  leader.propose(new Uint8Array([9]));
  assert.ok(refusedSnapshots(two, 10) >= 8);
});

test('member ids carry the term that added them, so no id is given twice after a truncation', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const leader = elect(hosts);
  const proposed = leader.raft.proposeConfig({ addLearners: [newMember('n4'), newMember('n5')] }, 0);
  assert.ok(typeof proposed !== 'string');
  assert.deepEqual(proposed.added, [MEMBERS_PER_TERM + 1, MEMBERS_PER_TERM + 2]);
});

/** Ticks these hosts, and delivers their messages after each tick. */
function pass(hosts: readonly MemoryHost[], ticks: number): void {
  for (let i = 0; i < ticks; i++) {
    for (const { raft } of hosts) raft.tick();
    settle(hosts);
  }
}

test('Rule recovery-within-5-s: no voter is removed when too few of the others are there to go on without it', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const { raft } = elect(hosts);
  pass(hosts.slice(0, 2), 2 * TIMEOUT);
  assert.equal(raft.role, 'leader');
  for (const member of [1, 2]) assert.equal(raft.proposeConfig({ remove: [member] }, 0), 'not_caught_up');
  assert.equal(typeof raft.proposeConfig({ remove: [3] }, 0), 'object');
  pass(hosts.slice(0, 2), 1);
  assert.deepEqual(raft.configuration.voters, [1, 2]);
  assert.equal(raft.configuration.joint, false);
});

test('Rule recovery-within-5-s: a learner that is silent takes no place of a voter, however much of the log it has', () => {
  const learner = MEMBERS_PER_TERM + 1;
  const joining = new MemoryHost(
    learner,
    'n4',
    newDisk(),
    {},
    () => 0,
    () => turn,
  );
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const { raft } = elect(hosts);
  assert.equal(typeof raft.proposeConfig({ addLearners: [newMember('n4')] }, 0), 'object');
  pass([...hosts, joining], 2);
  pass(hosts, 2 * TIMEOUT);
  const change = { promote: [learner], remove: [3] };
  assert.equal(raft.proposeConfig(change, raft.configurationIndex), 'not_caught_up');
  pass([...hosts, joining], 4);
  assert.equal(typeof raft.proposeConfig(change, raft.configurationIndex), 'object');
});

test('Rule recovery-within-5-s: no voter is removed when elections would then need a member that repairs its log', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const { raft } = elect(hosts);
  hosts[2]!.crash();
  hosts[2]!.loseAbove(0, 100);
  hosts[2]!.start();
  pass(hosts, 2);
  assert.equal(raft.progress[1]!.repairing, true);
  assert.equal(raft.proposeConfig({ remove: [1] }, 0), 'not_caught_up');
});

test('a leader that is removed while many write hands over at once, and nothing that it took is lost', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const leader = elect(hosts);
  assert.equal(typeof leader.raft.proposeConfig({ remove: [1] }, 0), 'object');
  let taken = 0;
  // In each round some messages are still on their way.
  for (let round = 0; round < 40; round++) {
    const entry = leader.propose(new Uint8Array([round]));
    if (typeof entry !== 'string') taken = entry.index;
    const messages = hosts.flatMap((host) => host.collect().messages);
    turn++;
    for (const host of hosts) while (host.writes.length > 0) host.persistNext();
    for (const message of messages) hosts.find(({ id }) => id === message.to)?.raft.step(message);
  }
  const next = hosts.find(({ raft }) => raft.role === 'leader');
  assert.ok(next !== undefined && next !== leader);
  assert.ok(next.raft.commitIndex > taken && next.raft.termAt(taken) === leader.raft.termAt(taken));
});

test('Rule scans-hold-later-commits: a read that comes while a leader holds is judged no later than what is held', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const { raft } = elect(hosts);
  const held = raft.latestTimestamp + 10;
  assert.ok(raft.setCommitFence(held));
  hosts[0]!.clock = held + 500;
  const clocks: number[] = [];
  hosts[0]!.events.read = (_, { clock }) => void clocks.push(clock);
  raft.readIndex(1);
  settle(hosts);
  assert.ok(raft.setCommitFence(Infinity));
  raft.readIndex(2);
  settle(hosts);
  assert.deepEqual(clocks, [held, held + 500]);
  assert.equal(raft.latestTimestamp, held + 500);
});

test('Rule scans-hold-later-commits: what lies at or below an instant is found in any log', () => {
  const hosts = [hostOf(1, 3), hostOf(2, 3), hostOf(3, 3)];
  const leader = elect(hosts);
  const { raft } = leader;
  const revisions: number[] = [];
  for (let i = 0; i < 20; i++) {
    leader.clock += i % 3;
    const entry = leader.propose(new Uint8Array([i]));
    assert.ok(typeof entry !== 'string');
    revisions.push(entry.revision);
    for (let instant = revisions[0]! - 2; instant <= entry.revision + 2; instant++) {
      const below = revisions.filter((revision) => revision <= instant).length;
      assert.equal(raft.indexToCommit(instant), raft.commitIndex + below);
    }
  }
});
