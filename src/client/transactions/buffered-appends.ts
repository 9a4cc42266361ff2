// An append in a transaction's function takes its number only at the commit, so that rivals for the counter do not
// conflict. Until then nobody knows the new key. The function therefore gets a result that is filled in after the commit,
// and cannot read the keys among which the new key will be. The result is no promise, because a function that awaited or
// returned such a promise would wait for its own commit.

import { overlap, type KeyRange } from '../../base/key-ranges.ts';
import { found } from '../found.ts';
import type { PutOrDelete } from '../options.ts';
import type { Appended, RawTxnResult } from '../results.ts';
import type { BufferedAppend, BufferedUpdate } from './buffered-updates.ts';

export type BufferedWrite = PutOrDelete | BufferedUpdate;

interface PendingAppend {
  readonly prefix: string;
  /** The keys that the append may choose. */
  readonly range: KeyRange;
  /** Its position among the writes of the commit. */
  readonly position: number;
  readonly result: Appended;
}

const MEMBERS = ['key', 'number', 'revision'] as const;

/** The appends of one run of a transaction's function. */
export class BufferedAppends {
  readonly #pending: PendingAppend[] = [];
  /** The appends, each after the earlier writes that it depends on. A later put of the same key removes none of them. */
  readonly #ordered = new Set<BufferedWrite>();

  /** `earlier` are the writes that the function has made to the keys of `range` and to the counter. */
  add(append: BufferedAppend, range: KeyRange, earlier: readonly BufferedWrite[]): Appended {
    for (const write of [...earlier, append]) this.#ordered.add(write);
    const result = {} as Appended;
    for (const name of MEMBERS)
      Object.defineProperty(result, name, { get: tooEarly, enumerable: true, configurable: true });
    this.#pending.push({ prefix: append.append, range, position: this.#ordered.size - 1, result });
    return result;
  }

  /** Returns the writes of the commit. `writes` may repeat those that `add` has got. */
  inOrderWith(writes: readonly BufferedWrite[]): BufferedWrite[] {
    return [...this.#ordered, ...writes.filter((write) => !this.#ordered.has(write))];
  }

  mayWriteIn(range: KeyRange): boolean {
    return this.#pending.some((each) => overlap(each.range, range));
  }

  /** Throws if a read of the range might have to show a new key. */
  checkReadable(range: KeyRange): void {
    const append = this.#pending.find((each) => overlap(each.range, range));
    if (append === undefined) return;
    throw new TypeError(
      `a transaction cannot read the numbered keys of ${found(append.prefix)} after it has appended to them, ` +
        'because the new key is known only at the commit; read them before the append',
    );
  }

  committed(results: readonly (RawTxnResult | null)[]): void {
    for (const { position, result } of this.#pending) {
      for (const name of MEMBERS) Object.defineProperty(result, name, { value: results[position]![name] });
    }
  }
}

function tooEarly(): never {
  throw new TypeError(
    'the result of tx.append is known only after its commit; return it from the function, and read it afterwards',
  );
}
