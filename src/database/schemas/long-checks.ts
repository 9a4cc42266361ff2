import { compareBytes, copyBytes } from '../../base/bytes.js';
import { CairnError, type Violation } from '../../base/errors.js';
import { xxHash32 } from '../../base/hash.js';
import type { SchemaJobs } from '../../encoding/json/schema/jobs.js';
import type { Clock } from '../../ports/clock.js';
import type { Executor } from '../../ports/executor.js';
import type { PrefixRule } from './prefix-rule.js';

/** A value that a worker must check. */
export interface LongCheck {
  readonly rule: PrefixRule;
  readonly value: Uint8Array;
}

/** What workers have found for one write. It is evaluated again, perhaps several times. */
export class CheckedValues {
  readonly #known = new Map<number, (LongCheck & { readonly violations: readonly Violation[] })[]>();

  /** Undefined if the value was not checked with this rule. */
  find(rule: PrefixRule, value: Uint8Array): readonly Violation[] | undefined {
    const same = this.#known.get(xxHash32(value, 0, value.length));
    return same?.find((known) => known.rule === rule && compareBytes(known.value, value) === 0)?.violations;
  }

  add(check: LongCheck, violations: readonly Violation[]): void {
    if (this.find(check.rule, check.value) !== undefined) return;
    const hash = xxHash32(check.value, 0, check.value.length);
    const same = this.#known.get(hash);
    if (same === undefined) this.#known.set(hash, [{ ...check, violations }]);
    else same.push({ ...check, violations });
  }
}

type Found = SchemaJobs['checkValues']['output'];

/** Values of one write that wait for a worker. */
interface Waiting {
  readonly checks: readonly LongCheck[];
  readonly giveUpMs: number;
  readonly resolve: (found: Found) => void;
  readonly reject: (error: unknown) => void;
}

const MAX_WAITING_BYTES = 64 << 20;
/** Less than a request may take, so that the client gets an answer. */
const TIMEOUT_MS = 5_000;

/**
 * Has a worker check values that take too long for the main thread. One job runs at a time, so that
 * compactions go on. The prefixes take turns, so that a slow schema holds up only its own values.
 */
export class LongChecks {
  readonly #executor: Executor<SchemaJobs>;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The waiting checks of each prefix. Prefixes take turns. */
  readonly #waiting = new Map<string, Waiting[]>();
  #waitingBytes = 0;
  #isBusy = false;

  constructor(executor: Executor<SchemaJobs>, clock: Pick<Clock, 'monotonicMs'>) {
    this.#executor = executor;
    this.#clock = clock;
  }

  /**
   * Rejects with `overloaded` if the values must wait for too long or are too many, or
   * `unavailable`.
   */
  async run(checks: readonly LongCheck[], checked: CheckedValues, patienceMs = TIMEOUT_MS): Promise<void> {
    const bytes = checks.reduce((sum, { value }) => sum + value.length, 0);
    if (this.#waitingBytes > 0 && this.#waitingBytes + bytes > MAX_WAITING_BYTES) throw overloaded(this.#waitingBytes);
    this.#waitingBytes += bytes;
    const giveUpMs = this.#clock.monotonicMs() + patienceMs;
    try {
      // A job ends after some time, and leaves the rest for the next one.
      for (let left = checks; left.length > 0;) {
        const found = await this.#turn(left, giveUpMs);
        found.forEach((violations, i) => checked.add(left[i]!, violations));
        left = left.slice(found.length);
      }
    } finally {
      this.#waitingBytes -= bytes;
    }
  }

  #turn(checks: readonly LongCheck[], giveUpMs: number): Promise<Found> {
    return new Promise((resolve, reject) => {
      const { prefix } = checks[0]!.rule.source;
      const waiting = this.#waiting.get(prefix) ?? [];
      this.#waiting.set(prefix, waiting);
      waiting.push({ checks, giveUpMs, resolve, reject });
      this.#next();
    });
  }

  #next(): void {
    if (this.#isBusy) return;
    for (const [prefix, waiting] of this.#waiting) {
      const next = waiting.shift();
      // The last turn is that of the prefix that has just had one.
      this.#waiting.delete(prefix);
      if (waiting.length > 0) this.#waiting.set(prefix, waiting);
      if (next === undefined) continue;
      if (this.#clock.monotonicMs() > next.giveUpMs) {
        next.reject(overloaded(this.#waitingBytes));
        continue;
      }
      this.#isBusy = true;
      void this.#check(next.checks).then(next.resolve, next.reject);
      return;
    }
  }

  async #check(checks: readonly LongCheck[]): Promise<Found> {
    const rules = [...new Set(checks.map(({ rule }) => rule))];
    const places = new Map(rules.map((rule, place) => [rule, place]));
    // The worker gets each value as an array of its own, not the memory around it.
    const values = checks.map(({ rule, value }) => ({ schema: places.get(rule)!, value: copyBytes(value) }));
    const input = { schemas: rules.map(({ source }) => source.schema), values };
    try {
      return await this.#executor.run('checkValues', input, 'background');
    } finally {
      this.#isBusy = false;
      this.#next();
    }
  }
}

function overloaded(bytes: number): CairnError {
  const text = `values with ${bytes} bytes wait to be checked with their schemas, and nothing was written; retry`;
  return new CairnError('overloaded', text);
}
