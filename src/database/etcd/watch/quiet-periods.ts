// A client resumes a watcher after its last event, which may be days old. The history no longer shows whether a key was
// deleted since then. Progress responses would keep the client's revision current, but client libraries pass them on,
// and a program that has not asked for them may fail on a response without events.
//
// So the node of a watcher stores the *quiet period* in which that watcher had no event, as a replicated row. On any
// node, a watcher may skip lost history that lies within such a period (rule etcd-quiet-watches-resume).

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { REVISIONS_PER_MS, type Revision } from '../../../base/times.ts';
import { encodeEtcdView } from '../../../encoding/codec/etcd-protocol.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { Timer } from '../../../ports/clock.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import { jsonRpc } from '../../../replication/cluster/leader-rpc.ts';
import { refusalIfDamaged } from '../../../replication/groups/damage-refusal.ts';
import { isAbsentAt } from '../../../storage/lsm/record.ts';
import { CLUSTER_DATA, LATEST, spaceOf } from '../../../storage/lsm/row-key.ts';
import { memoryOf } from '../../watch/change.ts';
import type { Watches } from '../../watch/watches.ts';
import type { Writer } from '../../writes/writer.ts';
import type { EtcdKeyspace } from '../keyspace.ts';
import { eventOf, wantedBy } from './events.ts';
import {
  knownAfter,
  periodsOf,
  quietKeyOf,
  quietNameOf,
  QuietStep,
  type NamedPeriod,
  type QuietPeriod,
} from './quiet-rows.ts';
import type { Watcher } from './watcher.ts';

export interface QuietPeriodsOptions extends ClusterContext {
  readonly watches: Watches;
  readonly writer: Writer;
  readonly historyWindowMs: number;
}

interface QuietRequest {
  readonly kind: 'store' | 'find';
  readonly periods: readonly NamedPeriod[];
}

interface QuietResponse {
  /** For each period to find, a stored period that covers it. */
  readonly found: readonly (QuietPeriod | null)[];
}

export const MAX_PERIODS_AT_ONCE = 64;
export const MAX_OPENING_BYTES: number = 16 << 10;
/** A period is stored or extended after this share of the history window. The node checks twice as often. */
const WINDOW_SHARE = 1 / 4;
const [MIN_CHECK_MS, MAX_CHECK_MS] = [1000, 60_000];
const MIN_RETENTION: Revision = 10 * MIN_CHECK_MS * REVISIONS_PER_MS;

const hasPeriods = ({ periods }: QuietRequest): boolean => Array.isArray(periods);
const ETCD_QUIET = jsonRpc<QuietRequest, QuietResponse>(peerWire.Rpc.ETCD_QUIET, 'quiet watchers', {
  store: hasPeriods,
  find: hasPeriods,
});

export class QuietPeriods {
  readonly #options: QuietPeriodsOptions;
  readonly #keyspace: EtcdKeyspace;
  readonly #window: Revision;
  /** The watchers of each open stream. */
  readonly #streams = new Set<ReadonlyMap<number, Watcher>>();
  #timer: Timer | null = null;

  constructor(options: QuietPeriodsOptions, keyspace: EtcdKeyspace) {
    this.#options = options;
    this.#keyspace = keyspace;
    this.#window = options.historyWindowMs * REVISIONS_PER_MS;
    options.serve(ETCD_QUIET, this.#handle);
  }

  add(watchers: ReadonlyMap<number, Watcher>): void {
    this.#streams.add(watchers);
    this.#timer ??= this.#scheduleCheck();
  }

  remove(watchers: ReadonlyMap<number, Watcher>): void {
    this.#streams.delete(watchers);
  }

  close(): void {
    this.#streams.clear();
    this.#timer?.cancel();
  }

  /** Finds for each watcher the period that tells all its unsent events up to `to`. */
  async find(watchers: readonly Watcher[], to: Revision): Promise<QuietResponse['found']> {
    const periods = watchers.map((watcher): NamedPeriod => [nameOf(watcher), { after: watcher.after, to }]);
    return (await this.#keyspace.callLeader(ETCD_QUIET, { kind: 'find', periods }, this.#handle)).found;
  }

  #scheduleCheck(): Timer {
    const { clock, historyWindowMs } = this.#options;
    const delayMs = Math.max(MIN_CHECK_MS, Math.min((historyWindowMs * WINDOW_SHARE) / 2, MAX_CHECK_MS));
    return clock.setTimer(delayMs, () => void this.#check());
  }

  async #check(): Promise<void> {
    // After a failure, the watchers are still due at the next check.
    await this.#storeDue().catch(errorOrThrow);
    this.#timer = this.#streams.size > 0 ? this.#scheduleCheck() : null;
  }

  async #storeDue(): Promise<void> {
    const isDue = (watcher: Watcher): boolean =>
      !watcher.watch.isClosed && this.#reachedBy(watcher) - watcher.recordedTo > this.#window * WINDOW_SHARE;
    const due = [...this.#streams].flatMap((watchers) => [...watchers.values()].filter(isDue));
    while (due.length > 0) {
      const batch = due.splice(-MAX_PERIODS_AT_ONCE).filter(isDue);
      const periods = await Promise.all(batch.map((watcher) => this.#periodOf(watcher)));
      await this.#keyspace.callLeader(ETCD_QUIET, { kind: 'store', periods }, this.#handle);
      for (const [i, watcher] of batch.entries()) watcher.recordedTo = Math.max(watcher.recordedTo, periods[i]![1].to);
    }
  }

  /** An open watcher was sent all its events up to this revision. */
  #reachedBy(watcher: Watcher): Revision {
    const resolved = this.#options.watches.etcd.resolve();
    return watcher.mayLackEvents(resolved) && !bugPlanted('etcd-quiet-period-ahead') ? watcher.after : resolved;
  }

  async #periodOf(watcher: Watcher): Promise<NamedPeriod> {
    const period = { after: watcher.quietAfter, to: this.#reachedBy(watcher) };
    // The row keeps the opening when the period is extended.
    const needsOpening = watcher.resumesAtSince && watcher.recordedTo === watcher.since;
    return [nameOf(watcher), needsOpening ? { ...period, opening: await this.#openingOf(watcher) } : period];
  }

  async #openingOf(watcher: Watcher): Promise<string | undefined> {
    const { since, watch } = watcher;
    const { topic } = watch;
    const list = await this.#options.watches.etcd.read(topic, since - 1, since, () => false).catch(errorOrThrow);
    // Only a watcher's first period has an opening, so the next check must repeat this read.
    if (list instanceof CairnError && list.code === 'unavailable') throw list;
    if (list instanceof CairnError || list.to < since || memoryOf(list.changes) > MAX_OPENING_BYTES) return undefined;
    if (topic.withPrevious && list.changes.some(({ previous }) => previous === undefined)) return undefined;
    const events = wantedBy(watcher, list.changes).map(eventOf);
    return Buffer.from(encodeEtcdView('WatchResponse', { events })).toString('base64');
  }

  // --- On the leader.

  readonly #handle = async ({ kind, periods }: QuietRequest): Promise<QuietResponse> => {
    const { host, writer } = this.#options;
    const { group } = this.#keyspace;
    if (!group.isServing) throw host.notServing(group);
    this.#keyspace.requireUsable();
    if (kind === 'find') {
      await host.linearize(group);
      return { found: await Promise.all(periods.map((period) => this.#covering(period))) };
    }
    for (let first = 0; first < periods.length;) {
      const step = new QuietStep(periods.slice(first), Math.max(this.#window, MIN_RETENTION));
      const outcome = await writer.execute(group.partition, step);
      if (outcome instanceof CairnError) throw outcome;
      first += step.count;
    }
    return { found: [] };
  };

  async #covering([name, { after, to }]: NamedPeriod): Promise<QuietPeriod | null> {
    const { group } = this.#keyspace;
    const { bytes, hash } = quietKeyOf(name);
    const row = await this.#options.engine
      .read(spaceOf(group.replicaId, CLUSTER_DATA), bytes, hash, LATEST)
      .catch((error: unknown) => {
        throw refusalIfDamaged([group], error);
      });
    if (row === null || isAbsentAt(row.record, 0, group.appliedRevision)) return null;
    const periods = periodsOf({ ...row, bytes: row.record, recordStart: 0, recordLength: row.record.length });
    return periods.find((period) => knownAfter(period) <= after && to <= period.to) ?? null;
  }
}

function nameOf({ watch: { topic }, wantsPuts, wantsDeletes }: Watcher): string {
  return quietNameOf({ ranges: topic.ranges, withPrevious: topic.withPrevious, wantsPuts, wantsDeletes });
}
