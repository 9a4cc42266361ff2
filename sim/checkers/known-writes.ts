import { describeOperation, type Operation } from './operation.ts';
import type { Scan } from './scan.ts';
import { sightingsOf } from './sightings.ts';
import type { Transaction } from './transaction.ts';

/** A write that took place for certain, at a revision that somebody was told. */
export interface KnownWrite {
  readonly key: string;
  /** Null for a delete. */
  readonly value: string | null;
  readonly revision: number;
  readonly operation: Operation;
}

/** The known writes of all keys, and the deletes that may have taken place. */
export class KnownWrites {
  readonly #byKey = new Map<string, KnownWrite[]>();
  readonly #byValue = new Map<string, KnownWrite>();
  readonly #writers = new Map<string, Operation>();
  readonly #maybeDeletes = new Map<string, Operation[]>();

  constructor(
    operations: readonly Operation[],
    scans: readonly Pick<Scan, 'items' | 'returned'>[],
    transactions: readonly Transaction[],
  ) {
    const seen = sightingsOf({ operations, scans, transactions });
    for (const operation of operations) {
      const { key, call, outcome } = operation;
      if (call.kind === 'get') continue;
      const value = call.kind === 'put' ? call.value : null;
      if (value !== null) this.#writers.set(value, operation);
      // A value that nobody has seen may have replaced another one and have expired.
      const mayLeaveNothing = call.kind === 'delete' || call.ttlMs !== undefined;
      if (outcome.kind === 'unknown' && mayLeaveNothing) add(this.#maybeDeletes, key, operation);
      const isTold = outcome.kind === 'written' || outcome.kind === 'deleted';
      const isSeen = outcome.kind === 'unknown' && value !== null;
      const revision = isTold ? outcome.revision : isSeen ? seen.get(value)?.revision : undefined;
      if (revision === undefined) continue;
      const write = { key, value, revision, operation };
      add(this.#byKey, key, write);
      if (value !== null) this.#byValue.set(value, write);
    }
    for (const own of this.#byKey.values()) own.sort((a, b) => a.revision - b.revision);
  }

  /** Those that were written. */
  get keys(): string[] {
    return [...this.#byKey.keys()];
  }

  get all(): KnownWrite[] {
    return [...this.#byKey.values()].flat();
  }

  /** Who tried to write the value. */
  writerOf(value: string): Operation | undefined {
    return this.#writers.get(value);
  }

  withValue(value: string): KnownWrite | undefined {
    return this.#byValue.get(value);
  }

  /** The newest write of a key up to a revision. */
  newest(key: string, upTo: number): KnownWrite | undefined {
    return this.#byKey.get(key)?.findLast(({ revision }) => revision <= upTo);
  }

  /** Whether a delete without an answer, or an expiry, may have taken the value before `returned`. */
  mayBeGone({ key, revision }: KnownWrite, returned: number): boolean {
    return (this.#maybeDeletes.get(key) ?? []).some(({ call, invoked }) => {
      const condition = call.kind === 'get' ? null : call.condition;
      return invoked < returned && (condition?.kind !== 'revision' || condition.revision >= revision);
    });
  }

  /** Two writes of one key with the same revision, or null. */
  get repeated(): readonly [KnownWrite, KnownWrite] | null {
    for (const own of this.#byKey.values()) {
      const second = own.findIndex(({ revision }, i) => revision === own[i - 1]?.revision);
      if (second > 0) return [own[second - 1]!, own[second]!];
    }
    return null;
  }
}

function add<T>(lists: Map<string, T[]>, key: string, item: T): void {
  const own = lists.get(key);
  if (own === undefined) lists.set(key, [item]);
  else own.push(item);
}

export function describeWrite({ key, value, revision, operation }: KnownWrite): string {
  return `${key} = ${value ?? 'deleted'} @${revision} (${describeOperation(operation)})`;
}
