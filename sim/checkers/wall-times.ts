import { readTimestampAtTime, wallMsAt, type ClockSteps } from '../../src/base/clock-steps.ts';
import { errorOrThrow } from '../../src/base/errors.ts';
import { isoTime, type Revision } from '../../src/base/times.ts';
import { InvariantViolation } from './invariant-violation.ts';

const RULE = 'times-mean-the-wall-clock';
/** How wrong a converted time may be (`replication/cluster/clock-monitor.ts`), with the delay of a write. */
export const TOLERANCE_MS = 1200;

/** A write, and the true time at which it was acknowledged. */
interface TimedWrite {
  readonly revision: Revision;
  readonly atMs: number;
  /** The clocks were wrong, or a process had just crashed. Times near this write may be refused. */
  readonly isDisturbed: boolean;
}

/** Compares the times that a node converts with the true times of writes (rule times-mean-the-wall-clock). */
export class WallTimes {
  readonly #writes: TimedWrite[] = [];

  /** Writes follow each other after more than twice the tolerance. */
  written(write: TimedWrite): void {
    this.#writes.push(write);
  }

  check(node: string, steps: ClockSteps): void {
    for (const [i, write] of this.#writes.entries()) {
      if (!write.isDisturbed)
        expectNear(`on ${node}, the time of revision ${write.revision}`, wallMsAt(steps, write.revision), write.atMs);
      const next = this.#writes[i + 1];
      if (next !== undefined) checkBetween(node, steps, write, next);
    }
  }
}

export function expectNear(what: string, foundMs: number, expectedMs: number, toleranceMs = TOLERANCE_MS): void {
  if (Math.abs(foundMs - expectedMs) <= toleranceMs) return;
  throw new InvariantViolation(RULE, `${what}: expected ${isoTime(expectedMs)}, found ${isoTime(foundMs)}`);
}

/** A time between two writes names the state between them. It may be refused only near a fault. */
function checkBetween(node: string, steps: ClockSteps, first: TimedWrite, second: TimedWrite): void {
  const timeMs = Math.floor((first.atMs + second.atMs) / 2);
  let found: Revision | string;
  try {
    found = readTimestampAtTime(steps, timeMs);
    if (first.revision <= found && found < second.revision) return;
  } catch (error) {
    if (first.isDisturbed || second.isDisturbed) return;
    found = errorOrThrow(error).message;
  }
  const expected = `a revision from ${first.revision} to below ${second.revision}`;
  throw new InvariantViolation(RULE, `on ${node}, the time ${isoTime(timeMs)}: expected ${expected}, found ${found}`);
}
