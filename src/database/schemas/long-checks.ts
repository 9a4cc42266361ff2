import { compareBytes, copyBytes } from '../../base/bytes.ts';
import { CairnError, type Violation } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { SchemaJobs } from '../../encoding/json/schema/jobs.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Executor } from '../../ports/executor.ts';
import type { PrefixRule } from './prefix-rule.ts';

/** A value that a worker must check. */
export interface LongCheck {
  readonly rule: PrefixRule;
  readonly value: Uint8Array;
}

/** The results of workers' checks for one write. They are kept across repeated evaluations of the write. */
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
    this.#known.getOrInsert(hash, []).push({ ...check, violations });
  }
}

export const MAX_CHECKED_BYTES: number = 64 << 20;
/** This is shorter than the request timeout, so that the error still reaches the client. */
const TIMEOUT_MS = 5_000;

/**
 * Has a worker check values that take too long for the main thread. One job runs at a time, so that
 * compactions continue. Each prefix has its own queue, so that a slow schema delays only its own values.
 */
export class LongChecks {
  readonly #executor: Executor<SchemaJobs>;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #worker = new Semaphore(1);
  #waitingBytes = 0;

  constructor(executor: Executor<SchemaJobs>, clock: Pick<Clock, 'monotonicMs'>) {
    this.#executor = executor;
    this.#clock = clock;
  }

  /** Rejects with `overloaded` if the queue is full or the wait times out, or with `unavailable`. */
  async run(checks: readonly LongCheck[], checked: CheckedValues, timeoutMs = TIMEOUT_MS): Promise<void> {
    const bytes = checks.reduce((sum, { value }) => sum + value.length, 0);
    if (this.#waitingBytes > 0 && this.#waitingBytes + bytes > MAX_CHECKED_BYTES) throw overloaded(this.#waitingBytes);
    this.#waitingBytes += bytes;
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    try {
      // A job has a time limit, so it may check only the first values.
      for (let left = checks; left.length > 0;) {
        const found = await this.#worker.run(() => this.#check(left, deadlineMs), left[0]!.rule.source.prefix);
        found.forEach((violations, i) => checked.add(left[i]!, violations));
        left = left.slice(found.length);
      }
    } finally {
      this.#waitingBytes -= bytes;
    }
  }

  #check(checks: readonly LongCheck[], deadlineMs: number): Promise<SchemaJobs['checkValues']['output']> {
    if (this.#clock.monotonicMs() > deadlineMs) throw overloaded(this.#waitingBytes);
    const rules = [...new Set(checks.map(({ rule }) => rule))];
    const positions = new Map(rules.map((rule, position) => [rule, position]));
    // Posting a view to the worker would copy its whole buffer, so each value is copied first.
    const values = checks.map(({ rule, value }) => ({ schema: positions.get(rule)!, value: copyBytes(value) }));
    const input = { schemas: rules.map(({ source }) => source.schema), values };
    return this.#executor.run('checkValues', input, 'background');
  }
}

function overloaded(bytes: number): CairnError {
  const text = `${bytes} bytes of values are already queued for schema validation, so nothing was written; retry`;
  return new CairnError('overloaded', text);
}
