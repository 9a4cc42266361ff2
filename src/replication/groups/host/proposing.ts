import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { Member } from '../../raft/configuration.ts';
import type { ProposalRefusal } from '../../raft/ready.ts';
import type { EntryDone, Group } from '../group.ts';
import type { ClusterHealth } from '../health/cluster-health.ts';
import { RowWriter } from '../rows.ts';
import type { EntryMemory } from './entry-memory.ts';
import type { TurnLoop, TurnLoopOptions } from './turn-loop.ts';
import { WritePacer } from './write-pacer.ts';

export interface ProposingOptions extends Pick<TurnLoopOptions, 'engine' | 'log' | 'clock'> {
  readonly loop: TurnLoop;
  readonly memory: EntryMemory;
  readonly health: ClusterHealth;
}

const RECENT_MS = 1_000;

/** Appends writes to the groups that this node leads, or says why it can't. */
export class Proposing {
  /** Set while the next start would miss a file. The node then takes no entries, as a leader or as a follower. */
  lostFile: CairnError | null = null;
  readonly #options: ProposingOptions;
  readonly #rows = new RowWriter();
  /** `TurnSchedule.collected` at the last append. */
  #collected = 0;
  /** Entries that `Persisting` does not have yet, and their bytes. */
  #proposed = 0;
  #proposedBytes = 0;
  /** When a write last found no space in the log. */
  #fullMs = -Infinity;
  #closed = false;
  readonly #pacer: WritePacer;

  constructor(options: ProposingOptions) {
    this.#options = options;
    this.#pacer = new WritePacer(options.engine, options.clock);
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
    this.#pacer.close();
  }

  /** Returns the writer for the rows of the group's next entry. Valid until the next call. */
  rowsOf(group: Group): RowWriter {
    return this.#rows.open(this.#options.memory.of(group));
  }

  /**
   * Appends what was written to `rowsOf(group)` as one entry to the log of a group that this node leads. Returns null,
   * or why the entry was not taken. `done` gets `answer` or an error, never before this returns. With `mayWait`, `done`
   * may be delayed while compactions are behind.
   */
  append<Answer>(
    group: Group,
    revision: Revision,
    answer: Answer,
    done: EntryDone<Answer>,
    mayWait = false,
  ): CairnError | null {
    const { log, engine } = this.#options;
    const { turns, bounds } = this.#options.loop;
    const { payload, keyHash } = this.#rows;
    const { length } = payload;
    this.#forgetCollected(turns.collected);
    if (!log.wouldTake(this.#proposed + 1, this.#proposedBytes + length, length)) return this.logRefusal();
    const entry = group.raft.propose(revision, payload);
    if (typeof entry === 'string') return refusalOf(entry);
    this.#rows.keep();
    this.#proposed++;
    this.#proposedBytes += length;
    turns.schedule(group);
    if (bugPlanted('cluster-answer-before-commit')) this.#options.clock.defer(done.bind(null, answer));
    const slowed = mayWait && engine.isPacing ? this.#pacer.paced(done, length, turns.startedMs) : done;
    group.appended({ entry, keyHash, appendedAtMs: turns.startedMs, answer, done: slowed });
    bounds.gave(revision);
    return null;
  }

  /**
   * Puts the entries of the group into the log ahead of all that are appended later. Otherwise the
   * groups of a turn come in any order, and a record of the log may end between two of them.
   */
  persistFirst(group: Group): void {
    this.#options.loop.collectOne(group);
  }

  /** Sends all responses that backpressure has delayed. */
  answerAll(): void {
    this.#pacer.answerAll();
  }

  /** Resets the counters of proposed entries, which `Persisting` has collected by now. */
  #forgetCollected(collected: number): void {
    if (collected === this.#collected) return;
    this.#collected = collected;
    this.#proposed = 0;
    this.#proposedBytes = 0;
  }

  /** Whether a full disk, a damaged table or a lost file prevents writes, so that another node should lead. */
  get isUnable(): boolean {
    const { log, engine } = this.#options;
    if (log.isDiskFull || this.lostFile !== null) return true;
    return engine.pressure === 'stop' && (engine.pressureReason === 'disk_full' || engine.hasStoppedCompacting);
  }

  /** Whether the disk is full, or only its reserve is left. */
  get isDiskFull(): boolean {
    const { log, engine } = this.#options;
    return (
      engine.space.isInReserve ||
      log.isDiskFull ||
      (engine.pressure === 'stop' && engine.pressureReason === 'disk_full')
    );
  }

  /**
   * Whether the group can still commit without the reserve of any disk. If not, it must take only writes that add no
   * data, so that a majority keeps the space to commit deletes (rule full-disks-can-be-emptied).
   */
  hasRoom({ raft }: Group): boolean {
    const { engine, health } = this.#options;
    if (!engine.space.isInReserve && !health.hasFullPeers) return true;
    const { voters, members } = raft.configuration;
    const voting = members.filter(({ id }) => voters.includes(id));
    const isFull = ({ id, nodeId }: Member): boolean =>
      id === raft.id ? engine.space.isInReserve : health.isFull(nodeId);
    if (!voting.some(isFull)) return true;
    const roomy = voting.filter((member) => !isFull(member) && (member.id === raft.id || health.hears(member.nodeId)));
    return 2 * roomy.length > voting.length;
  }

  /** Why writes are rejected now, or null. Checked before every append, so that accepted writes always have space. */
  refusal(): CairnError | null {
    const { log, loop, engine } = this.#options;
    if (this.#closed) return new CairnError('shutting_down', 'this node is shutting down');
    if (this.lostFile !== null) return this.lostFile;
    if (log.isDiskFull) return diskFull('the log');
    if (loop.persisting.hasBacklog) return this.logRefusal();
    if (engine.pressure === 'stop') {
      const reason = engine.pressureReason;
      if (reason === 'disk_full') return diskFull('tables');
      return new CairnError('overloaded', `the storage engine has stalled writes (${reason}); retry`);
    }
    return null;
  }

  /**
   * Why writes are rejected, for monitoring. This includes a recent rejection for lack of space, because a nearly full
   * disk can accept small writes and reject large writes.
   */
  trouble(): CairnError | null {
    const isRecent = this.#options.clock.monotonicMs() - this.#fullMs < RECENT_MS;
    const refusal = this.refusal() ?? (isRecent ? diskFull('the log') : null);
    return refusal ?? (this.#options.engine.space.isInReserve ? onlyDeletes() : null);
  }

  logRefusal(): CairnError {
    if (this.#options.log.refusal === 'disk_full') {
      this.#fullMs = this.#options.clock.monotonicMs();
      return diskFull('the log');
    }
    return new CairnError('overloaded', 'too many writes are waiting for the disk; retry');
  }
}

function refusalOf(refusal: ProposalRefusal): CairnError {
  return refusal === 'overloaded'
    ? new CairnError('overloaded', 'too many writes are waiting for a quorum; retry')
    : handingOver();
}

export function handingOver(): CairnError {
  return new CairnError('not_ready', 'the leadership of the partition is being handed over; retry');
}

export function onlyDeletes(): CairnError {
  return new CairnError(
    'disk_full',
    'no space left for new data; reads and deletes continue. Free disk space, or delete keys: ' +
      'their space returns when --history-window has passed',
  );
}

function diskFull(what: string): CairnError {
  return new CairnError(
    'disk_full',
    `no space left for ${what}; reads continue, and writes resume when you free disk space`,
  );
}
