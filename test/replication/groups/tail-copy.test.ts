import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Group } from '../../../src/replication/groups/group.ts';
import { copyTail } from '../../../src/replication/groups/tail-copy.ts';
import { initialConfiguration } from '../../../src/replication/raft/configuration.ts';
import { World } from '../../storage/log/harness.ts';
import { GROUP, MemoryHost, newDisk } from '../raft/memory-host.ts';

/** Leads a group of three. Nobody answers what it sends, and it keeps nothing that is applied. */
class LonelyLeader {
  readonly #host = new MemoryHost(
    1,
    'n1',
    newDisk(initialConfiguration(['n1', 'n2', 'n3'])),
    { maxBytesInMemory: 0 },
    () => 0,
    () => 1,
  );
  readonly group: Group;

  constructor(entries: number) {
    const { raft } = this.#host;
    this.group = new Group(GROUP, { partition: 0, replicaId: 1, raft, appliedTerm: 0, revision: 0 });
    while (raft.role === 'follower') raft.tick();
    for (const pre of [true, false]) {
      this.#settle();
      raft.step({ type: 'vote_reply', group: GROUP, from: 2, to: 1, term: 1, pre, granted: true, clock: 0 });
    }
    for (let i = 0; i < entries; i++) this.#host.propose(new Uint8Array(500));
    this.#settle();
  }

  /** Member 2 has the whole log. */
  commit(): void {
    const { raft } = this.#host;
    raft.step({ type: 'append_reply', group: GROUP, from: 2, to: 1, term: 1, index: raft.lastIndex, clock: 0 });
    this.#settle();
    assert.equal(raft.appliedIndex, raft.lastIndex);
  }

  #settle(): void {
    const { raft, writes } = this.#host;
    while (raft.hasReady) {
      this.#host.collect();
      while (writes.length > 0) this.#host.persistNext();
    }
  }
}

test('Rule shared-log-keeps-tails: a quorum that returns while the end of a log is copied ends the copy, and no other one begins', async () => {
  const world = new World(1);
  // A slice has 8 KiB.
  const { log, clock } = world.start({ segmentBytes: 64 * 1024, ringBytes: 64 * 1024 });
  const leader = new LonelyLeader(60);
  const copying = copyTail(log, clock, leader.group, 0);
  await world.scheduler.runUntil(() => log.statistics.entries > 0);
  assert.ok(log.statistics.entries < 60);
  leader.commit();
  assert.equal(await world.scheduler.run(copying), false);
  // As for a group that waited for its turn.
  assert.equal(await world.scheduler.run(copyTail(log, clock, leader.group, 0)), false);
});
