import type { CairnError } from '../../base/errors.ts';
import type { Service } from '../service/service.ts';
import { GuardedService, type FollowedWatch, type UserRights } from './guarded-service.ts';

/** The rights of anonymous clients: all rights, until authentication is turned on. Their requests may outlast that. */
export class Stranger implements UserRights {
  readonly principal = undefined;
  readonly refusal: () => CairnError | null;
  readonly follow: (watch: FollowedWatch) => void;
  #guarded: GuardedService | null = null;

  constructor(refusal: () => CairnError | null, follow: (watch: FollowedWatch) => void) {
    this.refusal = refusal;
    this.follow = follow;
  }

  keyRefusal(): CairnError | null {
    return this.refusal();
  }

  rangeRefusal(): CairnError | null {
    return this.refusal();
  }

  commandRefusal(): CairnError | null {
    return this.refusal();
  }

  clusterRefusal(): CairnError | null {
    return this.refusal();
  }

  maySeeIndex(): boolean {
    return true;
  }

  /** The service as an anonymous client may use it. */
  over(service: Service): GuardedService {
    if (this.#guarded?.service !== service) this.#guarded = new GuardedService(service, this);
    return this.#guarded;
  }
}
