import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GroupRecovery, type RecoveredGroup } from '../../../../src/replication/groups/recovery/recover-groups.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import { emptyGroupState } from '../../../../src/storage/lsm/version/version-edit.ts';
import { encodeConfiguration } from '../../../../src/replication/raft/configuration-codec.ts';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.ts';
import type { RaftEnvironment } from '../../../../src/replication/raft/options.ts';
import { Raft } from '../../../../src/replication/raft/raft.ts';
import { COPIED, COPY_ENDS, entryKindOf } from '../../../../src/replication/groups/entry-kinds.ts';

const NOTHING = new Uint8Array(0);
const MEMBERS = ['n1', 'n2', 'n3'];

/** Gives a log to GroupRecovery. The entries have no payload, so the engine gets nothing. */
class Log {
  readonly #recovery: GroupRecovery;
  #revision = 1000;

  constructor(applied: { readonly index: number; readonly term: number }, members = MEMBERS) {
    const state = {
      ...emptyGroupState(1, 7),
      appliedIndex: applied.index,
      appliedTerm: applied.term,
      term: applied.term,
    };
    this.#recovery = new GroupRecovery({} as Engine, 'n1', [members], [state]);
  }

  entries(term: number, from: number, to: number): this {
    for (let index = from; index <= to; index++) {
      this.#recovery.entry(1, 7, term, index, this.#revision++, entryKindOf('noop'), NOTHING, 0, 0);
    }
    return this;
  }

  /** A copy of entries at the end of the log. It is whole if it ends with `last`. */
  copy(term: number, from: number, to: number, last: number): this {
    for (let index = from; index <= to; index++) {
      const kind = entryKindOf('noop') | COPIED | (index === last ? COPY_ENDS : 0);
      this.#recovery.entry(1, 7, term, index, this.#revision++, kind, NOTHING, 0, 0);
    }
    return this;
  }

  /** A configuration entry: from here on these nodes vote. */
  voters(term: number, index: number, nodeIds: readonly string[]): this {
    const data = encodeConfiguration(initialConfiguration(nodeIds));
    this.#recovery.entry(1, 7, term, index, this.#revision++, entryKindOf('config'), data, 0, data.length);
    return this;
  }

  hardState(term: number, commit: number): this {
    this.#recovery.hardState(1, 7, term, 0, commit);
    return this;
  }

  /** This many items can't be read. */
  damage(items: number): this {
    this.#recovery.damaged(items);
    return this;
  }

  /** Some entries can't be read. This was the last of them. */
  lost(term: number, index: number, copy = 0): this {
    this.#recovery.lost(7, term, index, entryKindOf('noop') | copy);
    return this;
  }

  end(): RecoveredGroup {
    return this.#recovery.result()[0]!;
  }
}

/** Index and term of the last entry that may have been lost. */
function lostUpTo({ raft }: RecoveredGroup): string {
  return `${raft.repairIndex}@${raft.repairTerm}`;
}

function shown({ raft }: RecoveredGroup): string {
  const entries = raft.log.entries.map(({ index, term }) => `${index}@${term}`).join(' ');
  return `applied ${raft.appliedIndex}, commit ${raft.hardState.commit}, term ${raft.hardState.term}: ${entries}`;
}

test('Rule data-and-index-together: entries of several voters are applied up to the commit index that the log tells, and no further', () => {
  const log = new Log({ index: 0, term: 0 }).hardState(1, 0).entries(1, 1, 5).hardState(1, 3);
  assert.equal(shown(log.end()), 'applied 3, commit 3, term 1: 1@1 2@1 3@1 4@1 5@1');
});

test('the only voter has committed all that its log holds', () => {
  const log = new Log({ index: 0, term: 0 }, ['n1']).hardState(1, 0).entries(1, 1, 5);
  assert.equal(log.end().raft.appliedIndex, 5);
});

test('an entry that a later leader sent in its place cuts off what stood behind it', () => {
  const log = new Log({ index: 0, term: 0 }).entries(5, 1, 6).hardState(6, 0).entries(6, 3, 4);
  assert.equal(shown(log.end()), 'applied 0, commit 0, term 6: 1@5 2@5 3@6 4@6');
});

test('a tail that was replaced stays away when its replacement is in the tables already', () => {
  const log = new Log({ index: 12, term: 6 }).entries(5, 10, 15).hardState(6, 9).entries(6, 10, 12);
  assert.equal(shown(log.end()), 'applied 12, commit 12, term 6: ');
});

test('a tail that was cut off stays away also when what cut it is in the tables and of an earlier term', () => {
  // The leader of term 5 replaced entry 10 of term 1 by one of term 3. Then the node crashed.
  const log = new Log({ index: 10, term: 3 }).entries(1, 8, 10).entries(4, 11, 12).hardState(5, 9).entries(3, 10, 10);
  assert.equal(shown(log.end()), 'applied 10, commit 10, term 5: ');
});

test('records that stand in the log twice are read once', () => {
  const log = new Log({ index: 0, term: 0 }).entries(1, 1, 4).entries(1, 1, 4).hardState(1, 4).entries(1, 3, 4);
  assert.equal(shown(log.end()), 'applied 4, commit 4, term 1: 1@1 2@1 3@1 4@1');
});

test('the end of a log that was written again is there when the segments with the first copy are gone', () => {
  const log = new Log({ index: 4, term: 1 }).entries(2, 9, 12).copy(2, 5, 12, 12).entries(2, 13, 13);
  assert.equal(shown(log.end()), 'applied 4, commit 4, term 2: 5@2 6@2 7@2 8@2 9@2 10@2 11@2 12@2 13@2');
  assert.equal(log.end().raft.repairIndex, 0);
});

test('a crash in the middle of writing the end of a log again costs nothing, though tables have a part of it by then', () => {
  const log = new Log({ index: 6, term: 2 }).entries(2, 5, 12).copy(2, 5, 8, 12);
  assert.equal(shown(log.end()), 'applied 6, commit 6, term 2: 7@2 8@2 9@2 10@2 11@2 12@2');
});

test('Rule damaged-is-not-absent: a part of a copy shows that the rest is lost', () => {
  const log = new Log({ index: 4, term: 2 }).copy(2, 5, 8, 12).damage(4);
  assert.equal(log.end().raft.repairIndex, 12);
});

test('Rule damaged-is-not-absent: a lost part of a copy is no loss, unless the entries are nowhere else', () => {
  const log = new Log({ index: 4, term: 2 }).entries(2, 5, 12).copy(2, 5, 6, 12).lost(2, 9, COPIED);
  assert.equal(lostUpTo(log.end()), '0@0');
  assert.equal(lostUpTo(log.copy(2, 10, 12, 12).end()), '0@0');
  assert.equal(lostUpTo(log.lost(2, 12, COPIED | COPY_ENDS).end()), '0@0');
  const alone = new Log({ index: 4, term: 2 }).copy(2, 5, 6, 12).lost(2, 9, COPIED).copy(2, 10, 12, 12);
  assert.equal(lostUpTo(alone.end()), '12@2');
  const endless = new Log({ index: 4, term: 2 }).copy(2, 5, 9, 12).lost(2, 12, COPIED | COPY_ENDS);
  assert.equal(lostUpTo(endless.end()), '12@2');
});

test('Rule damaged-is-not-absent: the rest of a damaged copy does not follow a part of an earlier one', () => {
  // While 2..5 were copied, the leader of term 4 replaced them.
  const log = new Log({ index: 1, term: 1 }).copy(3, 2, 3, 5).entries(4, 2, 4).lost(4, 3, COPIED).copy(4, 4, 4, 4);
  assert.equal(shown(log.end()), 'applied 1, commit 1, term 4: 2@4 3@4 4@4');
  assert.equal(lostUpTo(log.end()), '0@0');
});

test('Rule damaged-is-not-absent: a commit index from before damage does not commit what was kept and written again', () => {
  // The leader of term 4 had replaced 2..4, and its entry 2 was committed. Damage took that one.
  const log = new Log({ index: 1, term: 1 }).hardState(4, 2).copy(3, 2, 4, 4);
  assert.equal(shown(log.end()), 'applied 1, commit 1, term 4: 2@3 3@3 4@3');
  // A quorum returns.
  assert.equal(shown(log.hardState(5, 3).end()), 'applied 3, commit 3, term 5: 2@3 3@3 4@3');
});

test('a gap in the entries is damage whose segment is gone: others repair it, and nobody can for an only voter', () => {
  const { raft } = new Log({ index: 3, term: 1 }).entries(1, 5, 7).end();
  assert.equal(raft.log.entries.length, 0);
  assert.equal(raft.repairIndex, 7);
  assert.throws(() => new Log({ index: 3, term: 1 }, ['n1']).entries(1, 5, 5).end(), { code: 'corruption' });
});

test('a gap is none when a repair has written the missing entries again, and the segment with the damage is gone', () => {
  const log = new Log({ index: 0, term: 0 }).entries(2, 2, 4).hardState(2, 4).entries(1, 1, 1).entries(2, 2, 4);
  assert.equal(log.end().raft.repairIndex, 0);
  assert.equal(shown(log.end()), 'applied 0, commit 0, term 2: 1@1 2@2 3@2 4@2');
});

test('applied entries that are not kept in memory stay in the log, with their terms', () => {
  const large = new Log({ index: 4, term: 1 }).entries(2, 5, 40_000).entries(3, 40_001, 80_000).hardState(3, 79_000);
  const { log } = large.end().raft;
  assert.equal(log.baseIndex, 4);
  assert.equal(log.baseTerm, 1);
  const first = log.entries[0]!.index;
  assert.ok(first > 40_001, `memory begins at ${first}`);
  assert.deepEqual(log.runs, [
    { lastIndex: 40_000, term: 2 },
    { lastIndex: first - 1, term: 3 },
  ]);
  assert.equal(log.revision, log.entries[0]!.revision - 1);
});

test('Rule damaged-is-not-absent: a group whose log ends before damage does not vote until it is above all that it may have acknowledged', () => {
  const group = new Log({ index: 0, term: 0 }).entries(2, 1, 5).hardState(2, 3).damage(12).end();
  assert.equal(shown(group), 'applied 3, commit 3, term 2: 1@2 2@2 3@2 4@2 5@2');
  assert.equal(lostUpTo(group), '17@2');
});

test('Rule damaged-is-not-absent: where the log tells which entry was lost last, the group is bound by that one', () => {
  const log = new Log({ index: 0, term: 0 }).entries(2, 1, 5).hardState(3, 3).lost(3, 8);
  assert.equal(shown(log.end()), 'applied 3, commit 3, term 3: 1@2 2@2 3@2 4@2 5@2');
  assert.equal(lostUpTo(log.end()), '8@3');
  // Each later loss or entry replaces the earlier ones.
  assert.equal(lostUpTo(log.damage(12).end()), '20@3');
  assert.equal(lostUpTo(log.hardState(4, 3).lost(4, 6).end()), '6@4');
  assert.equal(lostUpTo(log.entries(4, 7, 7).end()), '7@4');
});

test('what can be read of the end of a log behind damage is kept for the other members', () => {
  const tail = (log: Log): string =>
    log
      .end()
      .raft.tailBehindDamage!.map(({ index, term }) => `${index}@${term}`)
      .join(' ');
  const log = new Log({ index: 0, term: 0 }).entries(2, 1, 5).lost(2, 6).entries(2, 7, 9);
  assert.equal(tail(log), '7@2 8@2 9@2');
  // Entries are copied, then some are replaced, then there is a gap.
  assert.equal(tail(log.entries(2, 7, 8)), '7@2 8@2 9@2');
  assert.equal(tail(log.entries(3, 9, 10)), '7@2 8@2 9@3 10@3');
  assert.equal(tail(log.lost(3, 11)), '');
  assert.equal(tail(log.entries(3, 12, 12)), '12@3');
  assert.equal(lostUpTo(log.end()), '12@3');
  assert.equal(tail(log.entries(2, 6, 6)), '');
});

test('lost entries are nothing to a group that has them in its tables, or has them twice in its log', () => {
  const applied = new Log({ index: 5, term: 2 }).entries(2, 1, 3).lost(2, 5).entries(2, 6, 7).end();
  assert.equal(shown(applied), 'applied 5, commit 5, term 2: 6@2 7@2');
  assert.equal(lostUpTo(applied), '0@0');
  const copied = new Log({ index: 0, term: 0 }).entries(2, 1, 5).lost(2, 5).entries(2, 6, 6).end();
  assert.equal(shown(copied), 'applied 0, commit 0, term 2: 1@2 2@2 3@2 4@2 5@2 6@2');
  assert.equal(lostUpTo(copied), '0@0');
});

test('a log that goes on behind damage in the same term has lost nothing', () => {
  const group = new Log({ index: 0, term: 0 })
    .entries(2, 1, 5)
    .hardState(2, 3)
    .damage(12)
    .entries(2, 6, 7)
    .hardState(2, 6);
  assert.equal(shown(group.end()), 'applied 6, commit 6, term 2: 1@2 2@2 3@2 4@2 5@2 6@2 7@2');
  assert.equal(group.end().raft.repairIndex, 0);
});

test('a log that goes on behind what is committed has lost nothing', () => {
  const group = new Log({ index: 0, term: 0 })
    .entries(2, 1, 5)
    .hardState(2, 5)
    .damage(12)
    .hardState(4, 5)
    .entries(4, 6, 7);
  assert.equal(group.end().raft.repairIndex, 0);
  assert.equal(group.end().raft.log.entries.length, 7);
});

test('Rule damaged-is-not-absent: what replaced lost entries is not taken to follow those that they had replaced', () => {
  const group = new Log({ index: 0, term: 0 })
    .entries(2, 1, 5)
    .hardState(2, 1)
    .damage(12)
    .hardState(3, 1)
    .entries(3, 5, 9);
  // The entry 4 of term 3 may have been lost: 4 of term 2 is not the one before 5 of term 3. And 5 of
  // term 2 was replaced, as can be seen.
  assert.equal(shown(group.end()), 'applied 1, commit 1, term 3: 1@2 2@2 3@2 4@2');
  assert.equal(lostUpTo(group.end()), '9@3');
});

test('Rule damaged-is-not-absent: entries that lost ones had replaced are gone, so none that comes later seems to follow the lost ones', () => {
  // The leader of term 4 had replaced both. Its entry 4 is lost, and its entry 5 can be read.
  const log = new Log({ index: 3, term: 2 }).entries(2, 4, 5).lost(4, 4).entries(4, 5, 5);
  assert.equal(shown(log.end()), 'applied 3, commit 3, term 4: ');
  assert.equal(lostUpTo(log.end()), '5@4');
  // The leader of term 5 has 4 and 5 of term 2.
  assert.equal(shown(log.entries(2, 4, 5).entries(5, 6, 6).end()), 'applied 3, commit 3, term 5: 4@2 5@2 6@5');
  assert.equal(lostUpTo(log.end()), '0@0');
});

test('Rule damaged-is-not-absent: a gap behind damage is lost entries, and a commit index there commits nothing that is left', () => {
  const group = new Log({ index: 0, term: 0 })
    .entries(2, 1, 5)
    .hardState(2, 2)
    .damage(12)
    .entries(2, 8, 9)
    .hardState(2, 9);
  assert.equal(shown(group.end()), 'applied 2, commit 2, term 2: 1@2 2@2 3@2 4@2 5@2');
  assert.equal(lostUpTo(group.end()), '9@2');
});

test('damage below what tables hold is nothing to this group', () => {
  const group = new Log({ index: 5, term: 2 }).entries(2, 1, 3).damage(12).entries(2, 4, 7).end();
  assert.equal(group.raft.repairIndex, 0);
});

test('a log that was repaired behind damage is whole at the next start too', () => {
  const group = new Log({ index: 0, term: 0 })
    .entries(2, 1, 5)
    .hardState(2, 3)
    .damage(12)
    .entries(2, 8, 9)
    // An earlier start found the damage, and the leader sent these.
    .entries(2, 6, 11)
    .hardState(2, 11)
    .end();
  assert.equal(shown(group), 'applied 11, commit 11, term 2: 1@2 2@2 3@2 4@2 5@2 6@2 7@2 8@2 9@2 10@2 11@2');
  assert.equal(group.raft.repairIndex, 0);
});

test('damage before an entry that the tables have is nothing to this group', () => {
  const log = new Log({ index: 5, term: 3 })
    .entries(2, 1, 4)
    .damage(12)
    .entries(2, 6, 7)
    .hardState(3, 4)
    .entries(3, 5, 5);
  assert.equal(shown(log.end()), 'applied 5, commit 5, term 3: ');
  assert.equal(log.end().raft.repairIndex, 0);
});

test('Rule corruption-is-detected: what the only voter of a group has lost can be had from nobody, so its damaged log is refused', () => {
  const log = new Log({ index: 0, term: 0 }).entries(2, 1, 4).voters(2, 5, ['n1']).entries(2, 6, 7).damage(12);
  assert.throws(() => log.end(), { code: 'corruption' });
});

test('a group begins with the configuration that is in force, also when its entry is applied and still in memory', () => {
  const log = new Log({ index: 0, term: 0 })
    .entries(2, 1, 4)
    .voters(2, 5, ['n1', 'n2'])
    .entries(2, 6, 7)
    .hardState(2, 6);
  const raft = new Raft(log.end().raft, { random: () => 0 } as Partial<RaftEnvironment> as RaftEnvironment);
  assert.equal(raft.appliedIndex, 6);
  assert.equal(raft.configurationIndex, 5);
  assert.deepEqual(raft.configuration.voters, [1, 2]);
});

test('Rule new-directory-new-member: a member that has the entry of its own removal, and was never flushed, is still that member', () => {
  const { raft, lastMemberId } = new Log({ index: 0, term: 0 }).entries(1, 1, 3).voters(1, 4, ['n2', 'n3']).end();
  // Without an id it would take a late message to the old member for the first one to a new, empty
  // replica, and vote with that.
  assert.deepEqual([raft.id, lastMemberId], [1, 1]);
});

test('damage is nothing to a group whose replica has left', () => {
  const state = { ...emptyGroupState(1, 7), memberId: 3, hasLeft: true };
  const recovery = new GroupRecovery({} as Engine, 'n1', [MEMBERS], [state]);
  recovery.damaged(12);
  assert.equal(recovery.result()[0]!.raft.repairIndex, 0);
});
