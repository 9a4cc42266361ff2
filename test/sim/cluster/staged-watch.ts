import type { WatchedEvent } from '../../../sim/checkers/watched.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { KeyRange } from '../../../src/base/key-ranges.ts';
import { keyAfter } from '../../../src/database/reads/user-keys.ts';
import type { Watch } from '../../../src/database/watch/watch.ts';
import type { WatchOptions } from '../../../src/database/watch/watches.ts';
import { eventOf } from '../../../sim/cluster/watching.ts';

export const EVERYTHING: readonly KeyRange[] = [{ startKey: new Uint8Array(0), endKey: null }];

/** A client that reads what a watch tells as soon as it comes. */
export class StagedWatch {
  readonly from: number;
  /** Each list of changes came in one piece. */
  readonly lists: WatchedEvent[][] = [];
  /** Everything up to this revision was told. */
  told: number;
  /** The code of the error that has ended the watch. */
  error: string | null = null;
  /** The client reads nothing while this is set. */
  isPaused = false;
  readonly #watch: Watch;
  readonly #nap: () => Promise<void>;

  private constructor(watch: Watch, nap: () => Promise<void>) {
    this.#watch = watch;
    this.#nap = nap;
    this.from = this.told = watch.from;
    void this.#read();
  }

  /** Rejects as `openWatch`. */
  static async open({ running, machine }: Host, options: Partial<WatchOptions> = {}): Promise<StagedWatch> {
    const all = { ranges: EVERYTHING, since: 0, withState: false, withPrevious: false, ...options };
    const nap = (): Promise<void> => new Promise((resolve) => void machine.clock.setTimer(10, resolve));
    const watch = await running!.node.service.openWatch(all);
    while (watch.state?.done === false) await watch.state.read(100, 1 << 20, () => undefined);
    return new StagedWatch(watch, nap);
  }

  get events(): readonly WatchedEvent[] {
    return this.lists.flat();
  }

  /** Each change as `key=value`, `key` for a delete, and `key!` when it expired. */
  get story(): readonly string[] {
    return this.events.map(({ kind, key, value }) =>
      kind === 'put' ? `${key}=${value}` : kind === 'delete' ? key : `${key}!`,
    );
  }

  close(): void {
    this.#watch.close();
  }

  async #read(): Promise<void> {
    try {
      for (;;) {
        while (this.isPaused) await this.#nap();
        const news = await this.#watch.next();
        if (news === null) return;
        if (news.kind === 'changes') this.lists.push(news.changes.map((change) => eventOf(change, this.told)));
        this.told = this.#watch.deliveredRevision;
      }
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      this.error = error.code;
    }
  }
}

export function keyRanges(...keys: readonly string[]): readonly KeyRange[] {
  return keys.map((key) => ({ startKey: Buffer.from(key), endKey: keyAfter(Buffer.from(key)) }));
}
