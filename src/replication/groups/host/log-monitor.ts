import { bugPlanted } from '../../../base/mutations.ts';
import type { Log } from '../../../storage/log/log.ts';

/** One second: an election timeout with Raft's default options. */
const HANGING_TICKS = 20;
/** A write that hangs for thirty seconds ends the process. */
const LOST_TICKS = 600;

/**
 * Notices a log write that does not return, as a disk can hang without an error. The node still answers heartbeats
 * then, so the others would wait for it for ever. Time is counted in Raft's ticks, so a pause of the process does not
 * count. Monitoring continues until the log is closed, as a shutdown can hang too.
 */
export class LogMonitor {
  readonly #log: Pick<Log, 'isWriting' | 'durableSequence' | 'admission'>;
  readonly #onLost: () => void;
  #durable = -1;
  #ticks = 0;

  /** `onLost` is called once, when a write has hung for 30 s. The process must end then. */
  constructor(log: Pick<Log, 'isWriting' | 'durableSequence' | 'admission'>, onLost: () => void) {
    this.#log = log;
    this.#onLost = onLost;
  }

  /** A write has hung for longer than an election timeout: another node should lead. */
  get isHanging(): boolean {
    return this.#ticks >= HANGING_TICKS && !bugPlanted('cluster-hanging-log-leads');
  }

  tick(): void {
    const { isWriting, durableSequence, admission } = this.#log;
    // While the disk is full, the log waits for space.
    const isStalled = isWriting && durableSequence === this.#durable && admission !== 'disk_full';
    this.#ticks = isStalled ? this.#ticks + 1 : 0;
    this.#durable = durableSequence;
    if (this.#ticks === LOST_TICKS) this.#onLost();
  }
}
