import assert from 'node:assert/strict';
import type { Prng } from '../../../sim/prng.ts';
import { NO_MEMBER, type Entry, type MemberId } from '../../../src/replication/raft/entry.ts';
import type { Message } from '../../../src/replication/raft/message.ts';
import type { Raft } from '../../../src/replication/raft/raft.ts';

/** The terms of a log's entries, from entry 1 on. Term and index name an entry. */
type Terms = number[];

interface Leader {
  readonly id: MemberId;
  readonly term: number;
  readonly log: Terms;
  commit: number;
}

/** Member 1 is the one that they meet. */
const OTHERS: readonly MemberId[] = [2, 3, 4, 5];
const PAYLOAD_BYTES = 400;

/**
 * The other members of a group, as one real member meets them: leaders whose logs are made up
 * within the rules of Raft. A twin of that member has an undamaged disk and takes the same entries.
 * The member may do nothing that the twin would not do: src/replication/raft/README.md, "Why its votes are
 * safe".
 */
export class ScriptedLeaders {
  readonly #group: number;
  readonly #prng: Prng;
  /** By ascending terms. */
  readonly #leaders: Leader[] = [{ id: NO_MEMBER, term: 0, log: [], commit: 0 }];
  readonly #twin: Terms = [];
  /** The last term that the member has told others, and its vote there. */
  #told = { term: 0, vote: NO_MEMBER };

  constructor(group: number, prng: Prng) {
    this.#group = group;
    this.#prng = prng;
  }

  /**
   * A member with any log asks for a vote. It becomes leader, whatever the answer is, if it has all
   * that is committed.
   */
  stand(raft: Raft): Message {
    const prng = this.#prng;
    const { term: newestTerm, log: newest, commit } = this.#leaders.at(-1)!;
    const model = prng.chance(0.3) ? this.#leaderOf(raft.termAt(raft.lastIndex)) : prng.pick(this.#leaders.slice(-3));
    const log = model.log.slice(0, model.log.length - prng.pick([0, 0, 0, 1, 2]));
    const id = prng.pick(OTHERS);
    const term = Math.max(newestTerm, raft.term) + 1;
    const last = { lastIndex: log.length, lastTerm: log.at(-1) ?? 0 };
    const hasCommitted = newest.slice(0, commit).every((each, i) => each === log[i]);
    if (hasCommitted) this.#leaders.push({ id, term, log: [...log, term], commit });
    return { type: 'vote', group: this.#group, from: id, to: raft.id, term, pre: false, transfer: true, ...last };
  }

  /** The newest leader appends and commits, and sends some of what the member lacks. */
  lead(raft: Raft): Message | null {
    const prng = this.#prng;
    const leader = this.#leaders.at(-1)!;
    const { id, term, log } = leader;
    if (id === NO_MEMBER || term < raft.term) return null;
    for (let count = prng.between(0, 2); count > 0; count--) log.push(term);
    if (prng.chance(0.1)) leader.commit = Math.max(leader.commit, prng.between(log.indexOf(term) + 1, log.length));
    let match = raft.commitIndex;
    while (match < log.length && raft.termAt(match + 1) === log[match]) match++;
    const last = prng.between(match, log.length);
    this.#twinTakes(log.slice(0, last));
    const entries = log.slice(match, last).map((each, i) => entryOf(each, match + i + 1));
    const before = { prevIndex: match, prevTerm: log[match - 1] ?? 0 };
    return {
      type: 'append',
      group: this.#group,
      from: id,
      to: raft.id,
      term,
      ...before,
      commit: leader.commit,
      entries,
    };
  }

  #leaderOf(term: number): Leader {
    return this.#leaders.find((leader) => leader.term === term)!;
  }

  #twinTakes(log: Terms): void {
    const twin = this.#twin;
    const conflict = log.findIndex((term, i) => term !== twin[i]);
    if (conflict >= 0) twin.splice(conflict, Infinity, ...log.slice(conflict));
  }

  /** What the member says binds it. Returns the answer, if there is one. */
  heard(message: Message): Message | null {
    const { type, group, from, to, term } = message;
    // A candidate's question is about a term that nobody is in.
    if (type !== 'vote' && term > this.#told.term) this.#told = { term, vote: NO_MEMBER };
    if (type === 'vote_reply' && message.granted) this.#told = { term, vote: to };
    if (type !== 'repair') return null;
    const lastIndex = this.#leaderOf(term).log.length;
    return { type: 'repair_reply', group, from: to, to: from, term, token: message.token, lastIndex };
  }

  /** How many entries the member has, and its twin does not. */
  strayEntries(raft: Raft): number {
    let count = 0;
    for (let index = raft.baseIndex + 1; index <= raft.lastIndex; index++) {
      if (raft.termAt(index) !== this.#twin[index - 1]) count++;
    }
    return count;
  }

  /** `tail`: what the member could read behind damage when it started. */
  check(raft: Raft, tail: readonly Entry[] = []): void {
    const { log: newest, commit } = this.#leaders.at(-1)!;
    const { baseIndex, commitIndex, lastIndex, repairIndex, repairTerm } = raft;
    assert.ok(commitIndex <= commit, `entries up to ${commitIndex} count as committed, of ${commit}`);
    const lastTerm = raft.termAt(lastIndex);
    checkTerms(raft, baseIndex + 1, commitIndex, newest);
    checkTerms(raft, commitIndex + 1, lastIndex, this.#leaderOf(lastTerm).log);
    const twin = { index: this.#twin.length, term: this.#twin.at(-1) ?? 0 };
    const asksEnough =
      reaches({ index: lastIndex, term: lastTerm }, twin) || reaches({ index: repairIndex, term: repairTerm }, twin);
    const found = `${lastIndex}@${lastTerm}, bound ${repairIndex}@${repairTerm}`;
    assert.ok(asksEnough, `votes for who has ${found}; the whole log ends at ${twin.index}@${twin.term}`);
    const { term, vote } = raft.hardState;
    const isKept = term === this.#told.term ? [NO_MEMBER, vote].includes(this.#told.vote) : term > this.#told.term;
    assert.ok(isKept, `voted for ${this.#told.vote} in term ${this.#told.term}, now for ${vote} in term ${term}`);
    this.#checkTail(tail);
  }

  /** The member gives these entries to others, so they must stand in one leader's log. */
  #checkTail(tail: readonly Entry[]): void {
    const last = tail.at(-1);
    if (last === undefined) return;
    const terms = tail.map(({ term }) => term);
    const expected = this.#leaderOf(last.term).log.slice(last.index - tail.length, last.index);
    assert.deepEqual(terms, expected, `terms of the tail that ends with entry ${last.index}`);
  }
}

function entryOf(term: number, index: number): Entry {
  return { term, index, kind: 'noop', revision: term * 1000 + index, data: new Uint8Array(PAYLOAD_BYTES) };
}

function checkTerms(raft: Raft, from: number, to: number, log: Terms): void {
  for (let index = from; index <= to; index++) {
    assert.equal(raft.termAt(index), log[index - 1], `term of entry ${index} (${from} to ${to})`);
  }
}

interface LastEntry {
  readonly index: number;
  readonly term: number;
}

/** As rule vote-for-complete-logs compares. */
function reaches(a: LastEntry, b: LastEntry): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index);
}
