import { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import { storeBegin } from '../../replication/cluster/members/bootstrap.ts';
import type { ClusterMap } from '../../replication/cluster/members/cluster-map.ts';
import type { NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { Backoff } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { MirrorView } from './mirror-view.ts';

/** Shows the empty store, whenever that began. Clients ask for it to get all of the history. */
const EMPTY_STORE: Revision = 1;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [10, 100];

export interface HistoryBeginOptions {
  /** Null until this node has a cluster map. */
  readonly map: () => Pick<ClusterMap, 'beganAt'> | null;
  readonly identity: Pick<NodeIdentity, 'createdAt' | 'members'>;
  readonly host: Pick<GroupHost, 'clusterClocks'>;
  readonly engine: Pick<Engine, 'history'>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
  /** A current or former mirror uses the revision at which its source began. */
  readonly mirrorView?: MirrorView;
}

/**
 * Rejects revisions from before the store was created (rule history-has-a-begin).
 *
 * Revisions are times, so a revision of a lost store is also a valid number in the store that replaces it.
 * A read there would show no keys, and a watch would deliver only puts. A returning client would then keep
 * keys that are gone, or conclude that a range has ended. So the first cluster map records when the store
 * began, and each node compares the revisions of clients with that time.
 *
 * This is not the history floor, which belongs to one node's tables and advances.
 */
export class HistoryBegin {
  readonly #options: HistoryBeginOptions;

  constructor(options: HistoryBeginOptions) {
    this.#options = options;
  }

  /** A revision at which the store was empty. It is 0 if the store did not record it, or this node lacks the map. */
  get revision(): Revision {
    const { identity, host, mirrorView } = this.#options;
    const beganAt = mirrorView?.position.beganAt ?? null;
    if (beganAt !== null) return beganAt;
    const map = this.#options.map();
    // The only founder knows what its first map will say.
    if (map === null && identity.members.length === 1) return storeBegin(host, identity.createdAt) ?? 0;
    return map?.beganAt ?? 0;
  }

  /**
   * Checks a revision that a client names. Rejects with `history_gone` if it is from before the
   * begin, or with `unavailable` if this node can't tell.
   */
  async check(revision: Revision): Promise<void> {
    const { map, identity } = this.#options;
    if (this.#isEmptyStore(revision)) return;
    // Partitions start serving shortly before the map exists, just when the clients of a lost store reconnect.
    const isUnknown = map() === null && identity.members.length !== 1;
    if (isUnknown && revision < (identity.createdAt ?? 0) && !bugPlanted('history-begin-not-awaited'))
      await this.#awaitMap();
    const problem = this.problem(revision);
    if (problem !== null) throw problem;
  }

  /** Like `check`, but does not wait for the cluster map. */
  problem(revision: Revision): CairnError | null {
    const begin = this.revision;
    if (revision >= begin || this.#isEmptyStore(revision) || bugPlanted('history-begin-ignored')) return null;
    return new CairnError(
      'history_gone',
      `revision ${revision} is from before this store began, at revision ${begin}, ` +
        "so it does not belong to this cluster's history; read the current data again",
      {
        extra: { minRevision: Math.max(begin, this.#options.engine.history.floor), storeBegin: begin },
      },
    );
  }

  #isEmptyStore(revision: Revision): boolean {
    return revision === EMPTY_STORE && this.#options.engine.history.floor <= EMPTY_STORE;
  }

  /** The revision after which a watch with this `since` begins; 0 stays 0. Rejects as `check`. */
  async since(since: Revision): Promise<Revision> {
    if (since === 0) return since;
    // The floor of a young store is below its begin, so nothing is forgotten yet.
    const historyFloor = this.#options.engine.history.floor;
    if (since === EMPTY_STORE && historyFloor > since && historyFloor <= this.revision) return this.revision;
    await this.check(since);
    return since;
  }

  async #awaitMap(): Promise<void> {
    const { map, clock, requestTimeoutMs } = this.#options;
    const attempts = new Backoff(clock, requestTimeoutMs, FIRST_PAUSE_MS, LAST_PAUSE_MS);
    while (map() === null) {
      if (attempts.areOver) {
        throw new CairnError(
          'unavailable',
          "this node cannot check the revision until it has received the cluster's metadata; retry",
        );
      }
      await attempts.pause();
    }
  }
}
