import { randomFillSync } from 'node:crypto';
import type { Random } from '../ports/random.ts';

/**
 * One call of the system's generator costs about as much as a few KiB of its output, so `uint32`
 * fetches many words at once.
 */
const POOL_WORDS = 1024;

/**
 * OpenSSL's secure generator. It clears used words, so a memory dump does not show them.
 *
 * Clones of a running machine draw the same numbers, with or without the pool: OpenSSL keeps its
 * state in the process, and may take an hour to reseed from the kernel. So the nonces of
 * codec/cipher.ts also depend on their text.
 */
export class NodeRandom implements Random {
  readonly #pool = new Uint32Array(POOL_WORDS);
  #next = POOL_WORDS;

  uint32(): number {
    if (this.#next === POOL_WORDS) {
      randomFillSync(this.#pool);
      this.#next = 0;
    }
    const word = this.#pool[this.#next]!;
    this.#pool[this.#next++] = 0;
    return word;
  }

  fill(target: Uint8Array): void {
    randomFillSync(target);
  }
}
