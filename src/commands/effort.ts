import { CairnError } from '../base/errors.js';
import type { OperationResult } from './txn-view.js';

/** Of values that a transaction reads, compares and patches. Bounds its answer too. */
export const MAX_BYTES_LOOKED_AT = 16 << 20;
/** In each partition, if there are several. Their answers are in memory together. */
export const MAX_PART_BYTES_LOOKED_AT = 4 << 20;
/** A patch of a value of 1 MiB takes 10 to 50 ms. */
const MAX_BYTES_PATCHED = 4 << 20;

/** What a transaction may cost the event loop and the memory of a node. */
export class Effort {
  readonly #mostLookedAt: number;
  #lookedAt = 0;
  #patched = 0;

  constructor(mostLookedAt = MAX_BYTES_LOOKED_AT) {
    this.#mostLookedAt = mostLookedAt;
  }

  /** For one of two lists, of which only one is carried out. */
  fork(): Effort {
    const copy = new Effort(this.#mostLookedAt);
    copy.#lookedAt = this.#lookedAt;
    copy.#patched = this.#patched;
    return copy;
  }

  /** Throws `too_large`. */
  look(bytes: number): void {
    this.#lookedAt += bytes;
    if (this.#lookedAt > this.#mostLookedAt) throw tooMuch('reads, compares and patches', this.#mostLookedAt);
  }

  /** Counts what a patch reads and writes. Throws `too_large`. */
  patch(bytes: number): void {
    this.#patched += bytes;
    if (this.#patched > MAX_BYTES_PATCHED) throw tooMuch('patches', MAX_BYTES_PATCHED);
  }

  /** Counts what another partition has found. Throws `too_large`. */
  take(results: readonly OperationResult[]): void {
    for (const result of results) if (result.kind === 'found') this.look(result.found?.value.length ?? 0);
  }
}

function tooMuch(does: string, most: number): CairnError {
  const expected = `expected a transaction that ${does} at most ${most} bytes of values`;
  return new CairnError('too_large', `${expected}, found more; use several`);
}
