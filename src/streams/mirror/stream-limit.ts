// A stream of pages may use several megabytes, far more than a client's watch, so streams have their own limit. Edges
// and standbys are counted separately, so that edges can never lock out a standby.

import { CairnError } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Watch } from '../../database/watch/watch.ts';

export const MAX_EDGE_STREAMS = 2000;
/** The stream of a lost connection stays for a minute or more, so a standby may have several. */
export const MAX_STANDBY_STREAMS = 64;

/** The streams of one kind of mirror on this node. */
export class StreamLimit {
  readonly #kind: 'edges' | 'standbys';
  readonly #limit: number;
  readonly #watches = new Set<Watch>();
  readonly #permits: Semaphore;

  constructor(kind: 'edges' | 'standbys') {
    this.#kind = kind;
    this.#limit = kind === 'edges' ? MAX_EDGE_STREAMS : MAX_STANDBY_STREAMS;
    this.#permits = new Semaphore(this.#limit);
  }

  /** The watch holds a permit until it is closed. Rejects with `overloaded` if no permit is available. */
  async admit(open: () => Promise<Watch>): Promise<Watch> {
    for (const watch of this.#watches) {
      if (!watch.isClosed) continue;
      this.#watches.delete(watch);
      this.#permits.release();
    }
    if (!this.#permits.tryAcquire()) {
      const problem = `this node of the source has reached its limit of ${this.#limit} ${this.#kind}`;
      throw new CairnError('overloaded', `${problem}; add other nodes to --mirror-from`);
    }
    try {
      const watch = await open();
      this.#watches.add(watch);
      return watch;
    } catch (error) {
      this.#permits.release();
      throw error;
    }
  }
}
