// A watch retries without a time limit, so its reader can't distinguish an outage from keys that do not change. An
// error would end programs that rely on the retries. A long outage is therefore reported to a callback, or as a warning.

import type { ResponseFields } from '../encoding/codec/client-protocol.ts';
import type { Calls } from './calls.ts';
import { unavailable } from './errors.ts';
import type { WatchOptions } from './options.ts';

/** When each client has last warned. Thousands of watches may share an outage, which gets one warning. */
const warnedMs = new WeakMap<Calls, number>();

/** Measures the outages of one watch. Its methods throw what `onOutage` throws. */
export class WatchOutage {
  /** True if `onOutage` has thrown. Its error ends the watch, even if it looks like a lost connection. */
  hasThrown = false;
  readonly #calls: Calls;
  readonly #limitMs: number;
  readonly #onOutage: WatchOptions['onOutage'];
  #beganMs: number | null = null;
  #isReported = false;
  /** A node names leaderless partitions once, and then repeats the same revision until the watch advances. */
  #stall: { readonly revision: number; readonly reason: Error } | null = null;

  constructor(calls: Calls, limitMs: number, onOutage: WatchOptions['onOutage']) {
    this.#calls = calls;
    this.#limitMs = limitMs;
    this.#onOutage = onOutage;
  }

  get isOngoing(): boolean {
    return this.#beganMs !== null;
  }

  received({ revision, stalled }: NonNullable<ResponseFields['watch']>): void {
    if (stalled?.length) {
      const reason = new Error(`the connected node knows no leader of partition ${stalled[0]}`);
      this.#stall = { revision: revision ?? 0, reason };
    }
    if (this.#stall !== null && (revision ?? 0) <= this.#stall.revision) return this.failed(this.#stall.reason);
    this.#beganMs = null;
    this.#isReported = false;
    this.#stall = null;
  }

  failed(cause: Error): void {
    const nowMs = this.#calls.ports.clock.monotonicMs();
    this.#beganMs ??= nowMs;
    if (this.#isReported || nowMs - this.#beganMs < this.#limitMs) return;
    this.#isReported = true;
    const error = unavailable(`a watch has been interrupted for ${this.#limitMs} ms: ${cause.message}`, cause);
    try {
      (this.#onOutage ?? this.#warn)(error);
    } catch (thrown) {
      this.hasThrown = true;
      throw thrown;
    }
  }

  readonly #warn = (error: Error): void => {
    if ((warnedMs.get(this.#calls) ?? -Infinity) >= this.#beganMs!) return;
    warnedMs.set(this.#calls, this.#calls.ports.clock.monotonicMs());
    const detail = 'The watch keeps trying. Pass `onOutage` to the watch to handle this yourself.';
    process.emitWarning(error.message, { type: 'CairnWarning', code: 'CAIRN_WATCH_OUTAGE', detail });
  };
}
