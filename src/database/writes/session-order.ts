// A client pipelines its writes to one key. A deletion or a patch may wait for the disk or for a time slice, whereas a
// put needs neither, and would pass it. So a write that waits latches its keys against the later writes of the same
// session (rule one-client-keeps-its-order). Other clients never wait for these latches.

import { CairnError } from '../../base/errors.js';
import { bugPlanted } from '../../base/mutations.js';
import type { Clock } from '../../ports/clock.js';
import type { QueueQuota } from '../../ports/queue-pool.js';
import { keyName } from '../commands/key.js';
import { writtenKeysOf } from '../commands/txn.js';
import { workSpecOf, type Work } from './step.js';
import { TimedLatches, type WriteLatches } from './timed-latches.js';

const NO_NAMES: readonly string[] = [];

export class SessionOrder {
  readonly #latches: TimedLatches;

  constructor(clock: Pick<Clock, 'setTimer'>, quota: QueueQuota) {
    this.#latches = new TimedLatches(clock, quota, tooLate);
  }

  /** Whether an earlier write of the session waits with one of the keys. Allocates nothing while no write waits. */
  isBehind(work: Work): boolean {
    return !this.#latches.isEmpty && namesOf(work).some((name) => this.#latches.has(name));
  }

  /** Returns null for work without a session. */
  acquire(work: Work, maxWaitMs: number): WriteLatches | null {
    const names = namesOf(work);
    if (names.length === 0 || bugPlanted('store-session-write-passes')) return null;
    return this.#latches.acquireFor(work, new Map(names.map((name) => [name, true])), maxWaitMs);
  }

  release(held: WriteLatches | null): void {
    if (held !== null) this.#latches.release(held.request);
  }
}

function namesOf(work: Work): readonly string[] {
  // `deleteUnchanged` spares the keys of later writes anyway.
  if (work.kind === 'step' || work.kind === 'deleteUnchanged' || work.retry?.by !== 'session') return NO_NAMES;
  const { client } = work.retry;
  const keys = work.kind === 'txn' ? writtenKeysOf(work) : workSpecOf(work).keys(work);
  return keys.map(({ bytes }) => keyName(bytes) + client);
}

function tooLate(_: Work, waitedMs: number): CairnError {
  const why = `the write waited ${Math.round(waitedMs)} ms for its client's earlier writes to the key`;
  return new CairnError('overloaded', `${why}, and nothing was written; retry`, { extra: { queuedMs: waitedMs } });
}
