import assert from 'node:assert/strict';
import { initialConfiguration } from '../../../src/replication/raft/configuration.ts';
import { NOTHING_LOST } from '../../../src/replication/raft/options.ts';
import { Raft } from '../../../src/replication/raft/raft.ts';
import { UncommittedBytes } from '../../../src/replication/raft/uncommitted-bytes.ts';
import { Group } from '../../../src/replication/groups/group.ts';

/** A group whose only voter is this node. It leads, and has applied its first entry. */
export function leadingGroup(partition = 0, replicaId = 1): Group {
  let revision = 0;
  const raft = new Raft(
    {
      group: partition + 1,
      id: 1,
      hardState: { term: 0, vote: 0, commit: 0 },
      log: { baseIndex: 0, baseTerm: 0, runs: [], revision: 0, entries: [] },
      appliedIndex: 0,
      configuration: { index: 0, configuration: initialConfiguration(['n1']) },
      ...NOTHING_LOST,
    },
    {
      random: () => 0,
      clock: () => revision,
      promisedClock: () => revision,
      wallClock: () => revision,
      durableClock: () => Infinity,
      raiseClock: () => {},
      nextRevision: (above) => (revision = above + 1),
      readToken: () => 1,
      uncommitted: new UncommittedBytes(Infinity),
    },
  );
  const group = new Group(partition + 1, { partition, replicaId, raft, appliedTerm: 0, revision: 0 });
  while (raft.role === 'follower') raft.tick();
  while (!group.isServing) {
    const { persist, committed } = raft.ready();
    if (persist !== null) raft.persisted(persist.sequence);
    if (committed === null) continue;
    for (let index = committed.from; index <= committed.to; index++) {
      const entry = raft.entry(index);
      group.applied(entry);
    }
    raft.applied(committed.to);
  }
  assert.ok(group.isServing);
  return group;
}
