// Checks the rule triggers-miss-nothing. The writers say what they have written, and the handlers
// of all nodes say what they have taken. The checker knows nothing of checkpoints or locks.

import type { Change } from '../../../src/plugins/runtime/types.ts';
import { InvariantViolation } from '../../../sim/checkers/invariant-violation.ts';

const RULE = 'triggers-miss-nothing';

/** A put, or a delete of a key that existed. */
export interface KeyWrite {
  readonly key: string;
  readonly revision: number;
  /** Undefined for a delete. */
  readonly value: unknown;
}

export type TakenChange = Pick<Change, 'type' | 'key' | 'revision' | 'value'>;

export class TriggerChecker {
  /** A story sets it when it takes the history or the checkpoint away. */
  mayReset = false;
  /** In the order in which the handlers returned. */
  readonly taken: TakenChange[] = [];
  readonly #writes = new Map<string, KeyWrite>();
  /** The writes that began when the trigger had begun. Earlier ones may be part of the state. */
  readonly #due: KeyWrite[] = [];
  /** Each revision that a status has named, with the length of `taken` when that first happened. */
  readonly #claims = new Map<number, number>();

  /** The revision of the last write. */
  get newest(): number {
    return [...this.#writes.values()].reduce((most, { revision }) => Math.max(most, revision), 0);
  }

  written(write: KeyWrite, isDue: boolean): void {
    this.#writes.set(nameOf(write), write);
    if (isDue) this.#due.push(write);
  }

  took(list: readonly TakenChange[]): void {
    this.taken.push(...list);
  }

  /** A status says that the handler has had every change up to this revision. */
  claimed(revision: number): void {
    if (!this.#claims.has(revision)) this.#claims.set(revision, this.taken.length);
  }

  /** Call it when all writes are answered, and a status has named the newest one. */
  check(): void {
    this.#checkGenuine();
    const arrivals = this.#firstArrivals();
    const resets = this.taken.flatMap(({ type, revision }, at) => (type === 'reset' ? [{ revision, at }] : []));
    if (resets.length > 0 && !this.mayReset) fail('the handler got a reset, although no history had to go');
    for (const write of this.#due) {
      // A reset stands for all changes up to its revision.
      const at = arrivals.get(nameOf(write)) ?? resets.find(({ revision }) => revision >= write.revision)?.at;
      if (at === undefined) fail(`the change ${nameOf(write)} is missing`);
      for (const [revision, length] of this.#claims) {
        if (revision >= write.revision && length <= at) fail(`a status named ${revision} before ${nameOf(write)} came`);
      }
    }
    this.#checkView(resets.at(-1)?.at ?? -1);
  }

  #checkGenuine(): void {
    for (const change of this.taken) {
      if (change.type === 'reset') continue;
      const write = this.#writes.get(nameOf(change));
      if (write === undefined || write.value !== change.value) fail(`no writer has made the change ${nameOf(change)}`);
    }
  }

  /** The place in `taken` at which each change came first. */
  #firstArrivals(): Map<string, number> {
    const arrivals = new Map<string, number>();
    let highest = 0;
    for (const [at, change] of this.taken.entries()) {
      if (change.type === 'state' || change.type === 'reset' || arrivals.has(nameOf(change))) continue;
      if (change.revision < highest) fail(`the change ${nameOf(change)} came first after one at ${highest}`);
      highest = change.revision;
      arrivals.set(nameOf(change), at);
    }
    return arrivals;
  }

  /** A handler that forgets all at a reset, and keeps the newest change of each key, has the store's values. */
  #checkView(lastReset: number): void {
    const view = newestOfEachKey(this.taken.slice(lastReset + 1));
    for (const [key, { value }] of newestOfEachKey(this.#writes.values())) {
      const seen = view.get(key)?.value;
      if (seen !== value) fail(`the handler is left with ${String(seen)} for ${key}, not with ${String(value)}`);
    }
  }
}

function newestOfEachKey<T extends Pick<KeyWrite, 'key' | 'revision'>>(changes: Iterable<T>): Map<string, T> {
  const newest = new Map<string, T>();
  for (const change of changes) {
    if (change.revision > (newest.get(change.key)?.revision ?? 0)) newest.set(change.key, change);
  }
  return newest;
}

function nameOf({ key, revision }: Pick<KeyWrite, 'key' | 'revision'>): string {
  return `${key}@${revision}`;
}

function fail(message: string): never {
  throw new InvariantViolation(RULE, message);
}
