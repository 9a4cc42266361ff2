// What a worker makes of the keys in a morsel of a scan. A new kind is a member of `Reduction`, a
// class here, and a case in `reducerOf`. A higher layer brings its own `Reducer` in a `MorselJob`.

import type { ClockSteps } from '../../../base/clock-steps.ts';
import { copyBytes, compareBytes } from '../../../base/bytes.ts';
import { copyShared } from '../../../base/shared-copy.ts';
import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeItemLines } from '../../../encoding/codec/items/item-line.ts';
import type { Cursor } from '../../../storage/lsm/cursor.ts';
import { KeyBuffer } from '../../../storage/lsm/key-buffer.ts';
import { CursorItem } from '../record-view.ts';
import { yieldCoreIfDue } from './yield-core.ts';

export type Reduction =
  | { readonly kind: 'count' }
  /** JSON lines, with a summary for about every `summaryBytes` of them. */
  | { readonly kind: 'lines'; readonly keysOnly: boolean; readonly summaryBytes: number };

/** Summarizes all keys after the previous summary, up to `lastKey`. A scan can resume from there. */
export interface Summary {
  readonly lastKey: Uint8Array;
  readonly count: number;
  /** Its bytes are `output[start .. start + length)`. */
  readonly start: number;
  readonly length: number;
  /** Its bytes instead, if the morsel has no output. */
  readonly bytes?: Uint8Array;
}

export interface Reducer {
  /**
   * If false, the reducer gets one partition after the other, which saves the merge. It must then take
   * every key that it needs, and produce a single summary.
   */
  readonly needsOrder: boolean;
  /** If true, the cursor's values may still be compressed, and must not be read. */
  readonly isKeysOnly?: boolean;
  /** Takes keys from the cursor's position on, until none is left or the output is full. */
  take(cursor: Cursor): void;
  finish(): Summary[];
}

export function reducerOf(reduction: Reduction, output: Uint8Array, clockSteps: ClockSteps): Reducer {
  switch (reduction.kind) {
    case 'count':
      return new Counter();
    case 'lines':
      return new LineFormatter(reduction.keysOnly, reduction.summaryBytes, output, clockSteps);
  }
}

class Counter implements Reducer {
  readonly needsOrder = false;
  readonly isKeysOnly = true;
  #count = 0;
  #lastKey: Uint8Array = new Uint8Array(0);

  take(cursor: Cursor): void {
    const last = new KeyBuffer();
    for (; cursor.valid; cursor.next()) {
      last.keep(cursor);
      this.#count++;
      yieldCoreIfDue(0);
    }
    if (compareBytes(last.view(), this.#lastKey) > 0) this.#lastKey = copyBytes(last.view());
  }

  finish(): Summary[] {
    return this.#count === 0 ? [] : [{ lastKey: this.#lastKey, count: this.#count, start: 0, length: 0 }];
  }
}

class LineFormatter implements Reducer {
  readonly needsOrder = true;
  readonly isKeysOnly: boolean;
  readonly #summaryBytes: number;
  readonly #output: Uint8Array;
  readonly #clockSteps: ClockSteps;
  readonly #summaries: Summary[] = [];
  readonly #last = new KeyBuffer();
  /** The lines of the next summary, their number, and their offset in the output. */
  readonly #lines: ByteWriter;
  #count = 0;
  #start = 0;

  constructor(keysOnly: boolean, summaryBytes: number, output: Uint8Array, clockSteps: ClockSteps) {
    this.isKeysOnly = keysOnly;
    this.#summaryBytes = summaryBytes;
    this.#output = output;
    this.#clockSteps = clockSteps;
    this.#lines = new ByteWriter(2 * summaryBytes);
  }

  take(cursor: Cursor): void {
    const item = new CursorItem();
    const lines = this.#lines;
    for (; cursor.valid; cursor.next()) {
      const before = lines.length;
      item.show(cursor, this.isKeysOnly, this.#clockSteps);
      writeItemLines(lines, item, this.isKeysOnly);
      if (this.#start + lines.length > this.#output.length) {
        lines.length = before;
        return;
      }
      this.#last.keep(item);
      this.#count++;
      if (lines.length >= this.#summaryBytes) this.#summarize();
    }
  }

  finish(): Summary[] {
    if (this.#count > 0) this.#summarize();
    return this.#summaries;
  }

  #summarize(): void {
    const { length } = this.#lines;
    copyShared(this.#output, this.#start, this.#lines.view());
    this.#summaries.push({ lastKey: copyBytes(this.#last.view()), count: this.#count, start: this.#start, length });
    this.#start += length;
    this.#count = 0;
    this.#lines.reset();
  }
}
