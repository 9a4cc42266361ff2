// An import skips an item that has expired, so an old export leaves alone a key that was renewed since. But the later
// item of a key wins: if an earlier item has written the key, the expired item must delete it.

import { epochMsOf } from '../../../../client/fields.ts';
import { UsageError } from '../../../exit-code.ts';
import { keyBytesOf } from '../operation-sender.ts';
import { PlainLine } from '../plain-line.ts';
import { positionText, type Item, type Source } from './format.ts';
import { SeenKeys } from './seen-keys.ts';

/** Reads all items of a file from its first line. */
type ReadAgain = () => AsyncIterable<readonly Item[]>;

export class ExpiredItems {
  /** Null if the caller rejects a repeated key. */
  readonly #written: SeenKeys | null;
  /** Most files have no expired item, so the keys of a file are collected only once there is one. */
  #readAgain: ReadAgain | null;
  /** False if the keys of some earlier items are unknown. A skipped item then causes a warning. */
  #knowsAllKeys: boolean;
  readonly #warn: Source['warn'];

  /** `readAgain` is null for a pipe. */
  constructor(readAgain: ReadAgain | null, fromLine: number, mayRepeatKeys: boolean, { warn }: Source) {
    this.#written = mayRepeatKeys ? new SeenKeys() : null;
    this.#readAgain = mayRepeatKeys ? readAgain : null;
    this.#knowsAllKeys = readAgain !== null || fromLine === 1;
    this.#warn = warn;
  }

  /** Marks each expired item, or turns it into a deletion. Must see all items in their order. */
  async resolve(items: readonly Item[]): Promise<readonly Item[]> {
    const nowMs = Date.now();
    if (this.#readAgain !== null) {
      const first = items.find((item) => isExpired(item, nowMs));
      if (first === undefined) return items;
      await this.#collectKeysBefore(first, this.#readAgain(), nowMs);
      this.#readAgain = null;
    }
    return items.map((item) => {
      if (isExpired(item, nowMs)) return this.#resolveExpired(item);
      this.#written?.add(keyOf(item), item.number);
      return item;
    });
  }

  #resolveExpired(item: Item): Item {
    const key = keyOf(item);
    const written = this.#written;
    if (written?.has(key) === true) return { ...item, operation: { delete: key } };
    if (written !== null && (!this.#knowsAllKeys || written.isFull)) {
      this.#warn(
        'expired',
        `${positionText(item)}: expired items are skipped, but not all earlier keys are known. If the input repeats ` +
          'keys, which an export never does, an earlier value may remain. In `cairn batch`, expired items delete their keys',
      );
    }
    return { ...item, isExpired: true };
  }

  async #collectKeysBefore(first: Item, pages: ReturnType<ReadAgain>, nowMs: number): Promise<void> {
    try {
      for await (const items of pages) {
        for (const item of items) {
          if (!isExpired(item, nowMs)) this.#written?.add(keyOf(item), item.number);
          else if (item.number >= first.number) return;
        }
      }
    } catch (error) {
      // --from-line has skipped a mistake.
      if (!(error instanceof UsageError)) throw error;
      this.#knowsAllKeys = false;
    }
  }
}

function isExpired(item: Item, nowMs: number): boolean {
  if (item instanceof PlainLine) return false;
  const { operation } = item;
  return 'put' in operation && operation.expiresAt !== undefined && epochMsOf(operation.expiresAt) <= nowMs;
}

/** For a plain line, this copies no key. */
function keyOf(item: Item): Uint8Array {
  if (item instanceof PlainLine) return item.key.subarray(item.keyStart, item.keyStart + item.keyLength);
  return keyBytesOf(item.operation);
}
