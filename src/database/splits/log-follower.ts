import { CairnError } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import { asEntries } from '../../replication/groups/entry-kinds.ts';
import type { Group } from '../../replication/groups/group.ts';
import { entryBytes, type Entry } from '../../replication/raft/entry.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Log } from '../../storage/log/log.ts';

const PRESSURE_PAUSE_MS = 20;

export interface CatchUp {
  readonly engine: Pick<Engine, 'pressure'>;
  readonly log: Pick<Log, 'readEntries'>;
  readonly clock: Clock;
  /** The followers of all parents share this. */
  readonly slice: TimeSlice;
  /** The limit for one read of the log, and for the entries that wait in memory. */
  readonly maxBytes: number;
  readonly write: (entry: Entry) => void;
}

/**
 * Passes on all entries of a replica from some index on, in order: first those in the write-ahead log, and then each
 * entry in the step in which the replica applies it. The log keeps the entries that the follower still needs.
 */
export class LogFollower {
  readonly group: Group;
  /** The last entry that was passed on. */
  #index: number;
  #catchUp: CatchUp | null = null;
  #isCaughtUp = false;
  #isStopped = false;
  /** The newest applied entries. With reads of the log alone, a follower of a busy replica would never reach its end. */
  readonly #recent = new Fifo<Entry>();
  #recentBytes = 0;

  /** Begins after the entries that the replica has applied. */
  constructor(group: Group) {
    this.group = group;
    this.#index = group.appliedIndex;
    group.keepsLogAbove = this.#index;
  }

  /** Call it for each entry that the replica applies. */
  applied(entry: Entry): void {
    if (this.#catchUp === null || this.#isStopped) return;
    if (this.#isCaughtUp) return this.#catchUp.write(entry);
    this.#recent.push(entry);
    this.#recentBytes += entryBytes(entry);
    while (this.#recentBytes > this.#catchUp.maxBytes) this.#takeRecent();
  }

  /** Resolves when the follower has reached the applied index, or was stopped. Rejects if the log lacks an entry. */
  async catchUp(catchUp: CatchUp): Promise<void> {
    const { engine, clock, slice, write } = catchUp;
    this.#catchUp = catchUp;
    while (!this.#isStopped && this.#index < this.group.appliedIndex) {
      for (const entry of this.#nextRecent() ?? (await this.#readLog(catchUp))) {
        if (slice.isOver) await slice.turn();
        // The writes of clients get the room in the memtables first.
        while (engine.pressure !== 'none' && !this.#isStopped) await sleep(clock, PRESSURE_PAUSE_MS);
        if (this.#isStopped) return;
        write(entry);
        this.group.keepsLogAbove = this.#index = entry.index;
      }
    }
    if (this.#isStopped) return;
    this.#isCaughtUp = true;
    this.#release();
  }

  stop(): void {
    if (!this.#isStopped) this.#release();
    this.#isStopped = true;
  }

  #release(): void {
    this.group.keepsLogAbove = Infinity;
    while (this.#recent.length > 0) this.#takeRecent();
  }

  /** Returns the next entry if it is in memory. */
  #nextRecent(): readonly Entry[] | null {
    while ((this.#recent.peek()?.index ?? Infinity) <= this.#index) this.#takeRecent();
    return this.#recent.peek()?.index === this.#index + 1 ? [this.#takeRecent()] : null;
  }

  #takeRecent(): Entry {
    const entry = this.#recent.shift()!;
    this.#recentBytes -= entryBytes(entry);
    return entry;
  }

  async #readLog({ log, maxBytes }: CatchUp): Promise<readonly Entry[]> {
    const { replicaId, raft, appliedIndex, name } = this.group;
    const from = this.#index + 1;
    if (from >= raft.memoryFirst) return [raft.entry(from)];
    const termAt = (index: number): number => raft.termAt(index);
    const found = await log.readEntries({ replicaId, from, to: appliedIndex, maxBytes, termAt });
    const entries = found === null ? null : asEntries(found);
    if (entries !== null) return entries;
    throw new CairnError('unavailable', `the write-ahead log no longer has the writes to ${name} since the copy began`);
  }
}
