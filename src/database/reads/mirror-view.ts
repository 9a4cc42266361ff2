// A mirror stores rows with the revisions of its source, while its own clock may show any time. So its
// reads can't ask a clock or a leader what "now" is. They read at the *watermark*: the revision of the
// source up to which the mirror has everything. Rows above the watermark are still arriving, and stay
// invisible. streams/mirror/ advances the watermark. This class shows it to reads and watches.

import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';

export interface Watermark {
  readonly revision: Revision;
  /** By partition: a replica that has applied this log index has all rows up to the revision. */
  readonly indexes: readonly number[];
}

export interface MirrorPosition {
  /** This cluster is a mirror now. */
  readonly isOn: boolean;
  /** Null before the first copy has ended. */
  readonly mark: Watermark | null;
  /** Rows arrive in the order of their keys. */
  readonly isCopying: boolean;
  /** The changes before this revision are not all here. It also holds after a promotion. */
  readonly historyFrom: Revision;
  /** When the source's store began. Null if this cluster was never a mirror. */
  readonly beganAt: Revision | null;
}

const NEVER_A_MIRROR: MirrorPosition = { isOn: false, mark: null, isCopying: false, historyFrom: 0, beganAt: null };
/** A revision that a client names usually arrives soon. The source is asked only after this time. */
const ARRIVAL_MS = 50;

export class MirrorView {
  position = NEVER_A_MIRROR;
  /** Resolves with a read timestamp that the source takes during the call. */
  askSource: () => Promise<Revision> = () => Promise.reject(noWatermark());
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #listeners = new Set<(before: MirrorPosition) => void>();
  /** When this node learned of its cluster's last promotion, on the monotonic clock. */
  #promotedMs = -Infinity;

  constructor({ clock, requestTimeoutMs }: { readonly clock: Clock; readonly requestTimeoutMs: number }) {
    this.#clock = clock;
    this.#timeoutMs = requestTimeoutMs;
  }

  /** The revision of the watermark, or 0. */
  get revision(): Revision {
    return this.position.mark?.revision ?? 0;
  }

  /** Throws `unavailable` if there is none. */
  get mark(): Watermark {
    if (this.position.mark === null) throw noWatermark();
    return this.position.mark;
  }

  /**
   * Whether a write that began at this time has outlasted a demotion. Another source may have executed its retry since,
   * so it must not run here, even after a switch back (rule retries-cross-a-switch).
   */
  wasMirrorSince(monotonicMs: number): boolean {
    return this.position.isOn || monotonicMs < this.#promotedMs;
  }

  move(position: MirrorPosition): void {
    const before = this.position;
    this.position = position;
    if (before.isOn && !position.isOn) this.#promotedMs = this.#clock.monotonicMs();
    for (const listener of this.#listeners) listener(before);
  }

  onMoved(listener: (before: MirrorPosition) => void): void {
    this.#listeners.add(listener);
  }

  /**
   * Resolves with a timestamp for a linearizable read, once the watermark has reached it. Rejects with
   * `unavailable`.
   */
  async latest(): Promise<Revision> {
    const timestamp = await this.askSource();
    await this.whenReached(timestamp);
    return timestamp;
  }

  /**
   * Waits for the watermark to reach a revision that a client has named. Resolves with the source's
   * latest revision if that is lower. Rejects with `unavailable`.
   */
  async reach(revision: Revision): Promise<Revision> {
    if (revision <= this.revision) return revision;
    const marked = this.whenReached(revision).then(() => revision);
    if (await succeedsWithin(this.#clock, marked, ARRIVAL_MS)) return revision;
    return Promise.race([marked, this.latest()]);
  }

  /** Rejects with `unavailable` after the timeout, or when the cluster is no mirror any more. */
  whenReached(revision: Revision, timeoutMs: number = this.#timeoutMs): Promise<void> {
    if (revision <= this.revision) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const end = (): void => {
        timer.cancel();
        this.#listeners.delete(moved);
        if (revision <= this.revision) return resolve();
        const text =
          `the mirror has not reached revision ${revision} of its source yet, ` +
          `and is at revision ${this.revision}; retry`;
        reject(new CairnError('unavailable', text));
      };
      const moved = (): void => {
        if (revision <= this.revision || !this.position.isOn) end();
      };
      const timer = this.#clock.setTimer(timeoutMs, end);
      this.#listeners.add(moved);
    });
  }
}

export function noWatermark(): CairnError {
  return new CairnError('unavailable', 'this mirror has no complete copy of its source yet; see `cairn mirror status`');
}
