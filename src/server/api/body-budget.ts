import { CairnError } from '../../base/errors.js';
import type { FrameBudget } from '../../encoding/codec/frame.js';

/** Bodies up to this size may use the last eighth of the budget. */
const SMALL_BODY_BYTES = 64 << 10;

/**
 * Limits the memory for all request bodies that are being received. Without it, clients could fill
 * the memory of the node by holding back the ends of large bodies. They can't use the last eighth,
 * so small bodies still get through.
 */
export class BodyBudget implements FrameBudget {
  readonly #maxBytes: number;
  #usedBytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  grow(fromBytes: number, toBytes: number): CairnError | null {
    const maxBytes = toBytes <= SMALL_BODY_BYTES ? this.#maxBytes : this.#maxBytes - (this.#maxBytes >> 3);
    if (this.#usedBytes - fromBytes + toBytes > maxBytes) {
      const expected = `concurrent request bodies exceed the node's limit of ${maxBytes} bytes`;
      return new CairnError('overloaded', `${expected}; retry`);
    }
    this.#usedBytes += toBytes - fromBytes;
    return null;
  }

  giveBack(bytes: number): void {
    this.#usedBytes -= bytes;
  }
}
