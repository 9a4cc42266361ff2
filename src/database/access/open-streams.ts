import type { CairnError } from '../../base/errors.js';
import type { StreamGuard } from '../service/routing/routed-service.js';
import type { Scan } from '../reads/scan.js';
import type { Watch } from '../watch/watch.js';
import { GuardedScan } from './guarded-service.js';
import type { Authenticator } from './authenticator.js';

/** Guards the scans, queries and watches of anonymous clients. They end when authentication is turned on. */
export class OpenStreams implements StreamGuard {
  readonly #known: Pick<Authenticator, 'strangerRefusal' | 'follow'>;

  constructor(known: Pick<Authenticator, 'strangerRefusal' | 'follow'>) {
    this.#known = known;
  }

  readonly refusal = (): CairnError | null => this.#known.strangerRefusal();

  async openScan(open: () => Promise<Scan>): Promise<Scan> {
    this.#mustBeOpen();
    return new GuardedScan(await open(), this.refusal);
  }

  async openWatch(open: () => Promise<Watch>): Promise<Watch> {
    this.#mustBeOpen();
    const watch = await open();
    this.#known.follow({ watch, refusal: this.refusal });
    return watch;
  }

  #mustBeOpen(): void {
    const refusal = this.#known.strangerRefusal();
    if (refusal !== null) throw refusal;
  }
}
