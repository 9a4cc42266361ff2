// A standby that is offline for longer than the history window would need a new copy. If the source failed before that
// copy ended, all changes since the watermark would be lost. So a source lists its standbys in a setting, each with the
// watermark of its last heartbeat. Every node retains the history from there on, within the same limits as for feeds
// (rule consumers-keep-their-history).

import { invalidRequest, CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { StandbyJson } from '../../../base/mirror-json.ts';
import { REVISIONS_PER_MS, type Revision } from '../../../base/times.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import { defineSetting, type Setting, type Settings, type Versioned } from '../../../replication/cluster/settings.ts';
import {
  type Consumers,
  DEFAULT_HOLD_LIMITS,
  StoredHolds,
  type StoredConsumer,
  type StoredHoldLimits,
} from '../../../database/watch/consumer.ts';

const MAX_STANDBYS = 8;
/** A watermark is stored at most this often. That is a little less than the time between two heartbeats. */
const STORE_MS = 900;

/** A watermark may be this far ahead of this node's clock, because it may come from another node's clock. */
const MAX_AHEAD_MS = 1000;

export interface ListedStandby {
  readonly name: string;
  /** The standby's watermark, or 0 during its first copy. */
  readonly revision: Revision;
  /** The watermark, or a later revision from which a copy needs the history. */
  readonly heldFrom: Revision;
  /** The time of the watermark by the source's wall clock, which revisions may be ahead of. It may be absent. */
  readonly markedAtMs?: number;
}

interface StoredList extends Versioned {
  /** The list is valid only while the cluster has this lineage, so a former source retains no history for standbys. */
  readonly historyId: string;
  readonly standbys: readonly ListedStandby[];
}

const STANDBYS = defineSetting<StoredList>({
  name: 'standbys',
  expected: 'the standbys of a source',
  isValid: ({ historyId, standbys }) => typeof historyId === 'string' && standbys.every(isListedStandby),
  backup: false,
});

function isListedStandby({ name, revision, heldFrom }: ListedStandby): boolean {
  return typeof name === 'string' && Number.isSafeInteger(revision) && Number.isSafeInteger(heldFrom);
}

export interface StandbyListOptions extends Pick<ClusterContext, 'host' | 'engine' | 'clock' | 'logger'> {
  readonly settings: Settings;
  readonly consumers: Consumers;
  /** The id of this cluster's lineage, or null if it has none. */
  readonly historyId: () => string | null;
  readonly tuning?: { readonly feeds?: Partial<StoredHoldLimits> };
}

export class StandbyList {
  /** Called after each change of the list. */
  onChanged: () => void = () => {};
  readonly #options: StandbyListOptions;
  readonly #limits: StoredHoldLimits;
  readonly #limitedFromMs: number;
  readonly #holds: StoredHolds;
  /** When this node last began to store a watermark, by the name of the standby. */
  readonly #storedMs = new Map<string, number>();
  #setting!: Setting<StoredList>;
  #stored: StoredList | null = null;

  private constructor(options: StandbyListOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_HOLD_LIMITS, ...options.tuning?.feeds };
    this.#holds = new StoredHolds(options, this.#limits);
    this.#limitedFromMs = options.clock.monotonicMs() + this.#limits.historyMs;
  }

  /** Call it before `Consumers.start`. */
  static async open(options: StandbyListOptions): Promise<StandbyList> {
    const list = new StandbyList(options);
    list.#setting = await options.settings.open(STANDBYS, (stored) => {
      list.#stored = stored;
      list.#adjustHolds(stored);
      list.onChanged();
    });
    return list;
  }

  get all(): readonly ListedStandby[] {
    return this.#valid(this.#stored);
  }

  status(): StandbyJson[] {
    return this.all.map(({ name, revision, heldFrom }) => ({
      name,
      revision,
      lagSeconds: this.#ageMs(revision || heldFrom) / 1000,
    }));
  }

  /**
   * Records the watermark from a heartbeat. The call waits for the write only if the standby is new, and rejects with
   * `mirror_refused` if the list is full. A retention hold never moves back, so a revision that the source has not
   * reached is rejected with `invalid_request`. `takeTimestamp` takes a read timestamp of all partitions.
   */
  async recordHeartbeat(claimed: ListedStandby, takeTimestamp: () => Promise<Revision>): Promise<void> {
    const { host, clock, logger } = this.#options;
    const highest = Math.max(claimed.revision, claimed.heldFrom);
    const isAhead = (now: Revision): boolean => !(highest <= now + MAX_AHEAD_MS * REVISIONS_PER_MS);
    if (isAhead(host.now())) {
      const timestamp = await takeTimestamp();
      const text =
        `the standby's heartbeat was rejected: the source is at revision ${timestamp}, ` +
        `but the standby reports the later revision ${highest}`;
      if (isAhead(timestamp)) throw invalidRequest(text);
    }
    const heartbeat = this.#notAhead(claimed);
    const { name } = heartbeat;
    const listed = this.all.find((each) => each.name === name);
    if (listed === undefined) return this.#store(heartbeat);
    const isDue = clock.monotonicMs() - (this.#storedMs.get(name) ?? -Infinity) >= STORE_MS;
    if (!isDue || this.#moved(listed, heartbeat) === listed) return;
    this.#storedMs.set(name, clock.monotonicMs());
    this.#store(heartbeat).catch((error: unknown) => {
      logger.debug(
        { standby: name, reason: errorOrThrow(error).message },
        'could not store the revision that a standby has reached',
      );
    });
  }

  /**
   * Stores the standbys for the lineage that a promotion is about to begin, so that they can follow without a new copy.
   */
  async inherit(historyId: string, standbys: readonly ListedStandby[]): Promise<void> {
    await this.#setting.change((stored) =>
      stored?.historyId === historyId ? null : { historyId, standbys: standbys.slice(0, MAX_STANDBYS) },
    );
  }

  async forget(name: string): Promise<void> {
    const others = (stored: StoredList | null): ListedStandby[] =>
      this.#valid(stored).filter((each) => each.name !== name);
    if (!this.#valid(await this.#setting.read()).some((each) => each.name === name)) {
      throw new CairnError(
        'name_not_found',
        `this cluster lists no standby ${JSON.stringify(name)}; \`cairn mirror status\` shows its standbys`,
      );
    }
    await this.#setting.update((stored) =>
      others(stored).length === this.#valid(stored).length ? null : { ...stored!, standbys: others(stored) },
    );
  }

  /** Caps the revisions at this node's clock. That is safe, because a lower revision only retains more history. */
  #notAhead({ name, revision, heldFrom }: ListedStandby): ListedStandby {
    const now = this.#options.host.now();
    return { name, revision: Math.min(revision, now), heldFrom: Math.min(heldFrom, now) };
  }

  #store(heartbeat: ListedStandby): Promise<void> {
    const { name } = heartbeat;
    const historyId = this.#options.historyId();
    return this.#setting.update((stored) => {
      if (historyId === null || historyId !== this.#options.historyId()) return null;
      const standbys = this.#valid(stored);
      const listed = standbys.find((each) => each.name === name);
      if (listed === undefined && standbys.length >= MAX_STANDBYS) {
        const found = `the source has ${MAX_STANDBYS} standbys already (${standbys.map((each) => each.name).join(', ')})`;
        throw new CairnError('mirror_refused', `${found}; remove one there with \`cairn mirror forget\``);
      }
      const moved = this.#moved(listed ?? { name, revision: 0, heldFrom: 0 }, heartbeat);
      if (moved === listed) return null;
      const others = standbys.filter((each) => each !== listed);
      return { historyId, standbys: [...others, moved].sort((a, b) => (a.name < b.name ? -1 : 1)) };
    });
  }

  /**
   * Applies a heartbeat to a list entry. A standby that is new or beyond the age limit will copy, so its hold starts
   * now.
   */
  #moved(listed: ListedStandby, heartbeat: ListedStandby): ListedStandby {
    const wanted = Math.max(listed.heldFrom, heartbeat.heldFrom);
    const heldFrom = wanted > 0 && this.#isWithinLimit(wanted) ? wanted : this.#options.host.now();
    // The watermark falls if the standby was emptied, or rewound to an older copy.
    const { revision } = heartbeat;
    if (heldFrom === listed.heldFrom && revision === listed.revision) return listed;
    const markedAtMs = this.#options.clock.wallMs() - this.#ageMs(revision || heldFrom);
    return { ...listed, revision, heldFrom, markedAtMs };
  }

  /** The retention holds of a list from another lineage are inactive. They are dropped when the list is replaced. */
  #adjustHolds({ standbys }: StoredList): void {
    const names = standbys.map(({ name }) => name);
    for (const name of this.#storedMs.keys()) if (!names.includes(name)) this.#storedMs.delete(name);
    this.#holds.update(names.map((name) => this.#consumerOf(name)));
  }

  #consumerOf(name: string): StoredConsumer {
    const text =
      'a standby is far behind, so the source keeps the old versions of all keys: repair the standby, ' +
      'or run `cairn mirror forget`';
    return {
      name: `standby ${name}`,
      checkpoint: () => this.all.find((each) => each.name === name)?.heldFrom ?? null,
      isWithinLimit: (revision) => this.#isWithinLimit(revision),
      warnOfLag: (lagMs) => this.#options.logger.warn({ standby: name, lagSeconds: Math.round(lagMs / 1000) }, text),
    };
  }

  /**
   * After a forced promotion of the standby, only this history has the lost writes. So the node's downtime does not
   * count toward the age limit, and the limit does not apply while such a promotion is suspected or known.
   */
  #isWithinLimit(revision: Revision): boolean {
    const { clock, engine, settings } = this.#options;
    if (this.#ageMs(revision) <= this.#limits.historyMs) return true;
    if (engine.history.floor > revision) return false;
    return clock.monotonicMs() < this.#limitedFromMs || settings.role.jobHold.reason !== null;
  }

  #ageMs(revision: Revision): number {
    return Math.max(0, Math.round((this.#options.host.now() - revision) / REVISIONS_PER_MS));
  }

  #valid(stored: StoredList | null): readonly ListedStandby[] {
    return stored !== null && stored.historyId === this.#options.historyId() ? stored.standbys : [];
  }
}
