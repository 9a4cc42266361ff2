import { ReadConfirmation } from '../../../src/database/reads/read-confirmation.ts';
import type { Service } from '../../../src/database/service/service.ts';
import type { Group } from '../../../src/replication/groups/group.ts';

function newGroup(): Group {
  return { partition: 0, raft: {} } as Group;
}

/** Makes the linearizable gets of a service wait for confirmations, as in a cluster. The test ends the rounds. */
export class ConfirmingService {
  /** The calls of `tryGet` before a confirmation, and after it. */
  arrivedGets = 0;
  confirmedGets = 0;
  /** The calls of `get` in progress, and the confirmations that all calls were given. */
  waitingGets = 0;
  readonly givenConfirmations = new Set<ReadConfirmation | undefined>();
  #group = newGroup();
  #next = new ReadConfirmation(this.#group, 0);

  constructor(service: Service) {
    const [tryGet, get] = [service.tryGet.bind(service), service.get.bind(service)];
    service.tryGet = (key, start, length, options) => {
      if (options?.confirmation?.group !== this.#group) {
        this.arrivedGets++;
        return this.#next;
      }
      this.confirmedGets++;
      return tryGet(key, start, length);
    };
    service.get = (key, options) => {
      this.waitingGets++;
      this.givenConfirmations.add(options.confirmation);
      return get(key, options).finally(() => this.waitingGets--);
    };
  }

  /** Begins the round of the gets that have arrived. */
  nextRound(): { readonly confirmation: ReadConfirmation; readonly confirm: () => void } {
    const confirmation = this.#next;
    this.#next = new ReadConfirmation(this.#group, 0);
    return { confirmation, confirm: () => confirmation.succeed(confirmation.group.raft, 0, 0) };
  }

  /** As after a split, earlier confirmations no longer count. */
  reopen(): void {
    this.#group = newGroup();
    this.nextRound();
  }
}
