import type { Logger, LogFields } from '../../base/logger.ts';
import type { Clock } from '../../ports/clock.ts';

const REPEAT_MS = 60_000;
const MAX_KINDS = 256;

/**
 * Rate-limits warnings that a faulty peer could cause repeatedly. Each kind is logged at most once a minute, with the
 * number of suppressed warnings (`heldBack`).
 */
export class ThrottledWarnings {
  readonly #logger: Pick<Logger, 'warn'>;
  readonly #clock: Clock;
  readonly #kinds = new Map<string, { loggedMs: number; heldBack: number }>();

  constructor(logger: Pick<Logger, 'warn'>, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  warn(kind: string, fields: LogFields, message: string): void {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#kinds.get(kind);
    if (known !== undefined && nowMs - known.loggedMs < REPEAT_MS) {
      known.heldBack++;
      return;
    }
    this.#logger.warn(known === undefined ? fields : { ...fields, heldBack: known.heldBack }, message);
    // Move the kind to the end of the map, so that the map is ordered from oldest to newest.
    this.#kinds.delete(kind);
    this.#kinds.set(kind, { loggedMs: nowMs, heldBack: 0 });
    if (this.#kinds.size > MAX_KINDS) this.#kinds.delete(this.#kinds.keys().next().value!);
  }
}
