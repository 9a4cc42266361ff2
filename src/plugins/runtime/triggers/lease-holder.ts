// Runs a trigger while this node holds its lease, which is a lock with a TTL. The delivery advances a position in
// memory, and a second loop saves that position periodically. So a list of changes costs no write, and a deleted
// checkpoint is noticed even while the handler fails.

import { HistoryGoneError } from '../../../client/errors.ts';
import type { HeldLock } from '../../../client/results.ts';
import { CheckpointChanged, CheckpointKey, type Position } from './checkpoint.ts';
import { pause, pauseAfter, type TriggerContext } from './context.ts';
import { Delivery, presentRevision } from './delivery.ts';
import type { HandlerCalls } from './handler-calls.ts';

export interface LeaseListener {
  /** Whether this process has ever seen a checkpoint. If so, a missing checkpoint means that somebody deleted it. */
  hasSeenCheckpoint(): boolean;
  /** The delivery begins at this position. */
  began(position: Position): void;
  advanced(position: Position): void;
}

export class LeaseHolder {
  readonly #context: TriggerContext;
  readonly #calls: HandlerCalls;
  readonly #lock: HeldLock;
  readonly #listener: LeaseListener;
  readonly #key: CheckpointKey;
  /** The position that the key does not have yet. */
  #unsaved: Position | null = null;
  /** The handler has taken a list since the last save. */
  #hasHandled = false;
  #savedMs = 0;

  constructor(context: TriggerContext, calls: HandlerCalls, lock: HeldLock, listener: LeaseListener) {
    this.#context = context;
    this.#calls = calls;
    this.#lock = lock;
    this.#listener = listener;
    this.#key = new CheckpointKey(context, lock);
  }

  /** Ends only by an error. That is the reason of the lock's signal after a stop or a loss. */
  async run(): Promise<never> {
    const { log } = this.#context;
    const { signal } = this.#lock;
    let isHistoryGone = false;
    for (;;) {
      try {
        await this.#follow(await this.#begin(isHistoryGone));
      } catch (error) {
        signal.throwIfAborted();
        isHistoryGone = error instanceof HistoryGoneError;
        if (isHistoryGone)
          log.warn(
            {},
            'a trigger has missed changes that the nodes no longer keep, ' +
              'so its handler gets a "reset" event and then the current values',
          );
        else if (error instanceof CheckpointChanged)
          log.info({}, 'the checkpoint (saved position) of a trigger was deleted or changed, so the trigger restarts');
        else throw error;
      }
      await pauseAfter(1, this.#context, signal);
    }
  }

  /**
   * Saves the position before the handler gets anything. A node that takes over then knows that the handler may have a
   * part of the state, and from which revision it must deliver deletions.
   */
  async #begin(isHistoryGone: boolean): Promise<Position> {
    const { definition, log, timings } = this.#context;
    const { signal } = this.#lock;
    const stored = await this.#key.load(signal);
    const isOther = stored !== null && stored.selection !== definition.selection;
    if (isOther)
      log.warn(
        {},
        'the prefix or the filter of a trigger has changed, ' +
          'so its handler gets a "reset" event and then the current values',
      );
    let position: Position;
    if (stored === null || isOther || isHistoryGone) {
      const revision = await presentRevision(this.#context, signal);
      const hasRunBefore = stored !== null || this.#listener.hasSeenCheckpoint();
      position = { revision, state: { began: revision, from: '', reset: hasRunBefore } };
    } else {
      const { revision, state } = stored;
      position = state === undefined ? { revision } : { revision, state };
    }
    this.#unsaved = position;
    await this.#save(timings.saveMs);
    this.#listener.began(position);
    return position;
  }

  /** Rejects with the first error of the two loops, when both have ended. */
  async #follow(from: Position): Promise<void> {
    const lock = this.#lock.signal;
    lock.throwIfAborted();
    const ending = new AbortController();
    const { signal } = ending;
    const end = (reason: unknown): void => ending.abort(reason);
    const onLockEnd = (): void => end(lock.reason);
    lock.addEventListener('abort', onLockEnd);
    const delivery = new Delivery(this.#context, this.#calls, from, signal, (position, hasHandled) => {
      this.#unsaved = position;
      this.#hasHandled ||= hasHandled;
      this.#listener.advanced(position);
    });
    await Promise.all([delivery.run().catch(end), this.#keepCheckpoint(signal).catch(end)]);
    lock.removeEventListener('abort', onLockEnd);
    // This save only spares the next holder some repeats, so it may fail.
    await this.#save(this.#context.timings.stopMs).catch(() => undefined);
    signal.throwIfAborted();
  }

  async #keepCheckpoint(signal: AbortSignal): Promise<void> {
    const { clock, timings } = this.#context;
    for (;;) {
      await pause(clock, timings.checkpointMs, signal);
      if (signal.aborted) return;
      const isOld = clock.monotonicMs() - this.#savedMs >= timings.idleCheckpointMs;
      const isDue = this.#hasHandled || isOld;
      if (isDue && this.#unsaved !== null) await this.#save(timings.saveMs);
      else await this.#key.check(signal);
    }
  }

  async #save(deadlineMs: number): Promise<void> {
    const position = this.#unsaved;
    if (position === null) return;
    this.#unsaved = null;
    this.#hasHandled = false;
    this.#savedMs = this.#context.clock.monotonicMs();
    await this.#key.save(position, deadlineMs);
  }
}
