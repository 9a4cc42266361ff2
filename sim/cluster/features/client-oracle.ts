import { checkBackups, type BackupClaim, type Restored } from '../../checkers/backups.ts';
import { checkFeedFolders, type FeedFolder } from '../../checkers/feed-files.ts';
import { checkFeeds, type FeedRun } from '../../checkers/feeds.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import { HistoryViolation } from '../check-history.ts';
import type { ClientHistory } from '../client-history.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { FILTERS } from '../watching.ts';
import type { Oracle } from './oracle.ts';

const CLIENT = 3000;

/** An oracle that knows the writes from the client calls of a `Workload`. */
export class ClientOracle implements Oracle {
  readonly prefixes: readonly string[] = ['', '', 'key:', 'order:', 'order:{7}:1'];
  readonly filters: readonly string[] = FILTERS;
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #history: ClientHistory;

  constructor(cluster: SimCluster, scheduler: Scheduler, history: ClientHistory) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#history = history;
  }

  point(): number {
    return this.#history.point();
  }

  writtenRevisions(): number[] {
    const outcomes = this.#history.operations.map(({ outcome }) => outcome);
    return outcomes.flatMap((outcome) => ('revision' in outcome && outcome.revision > 0 ? [outcome.revision] : []));
  }

  scannedRevisions(): number[] {
    return this.#history.scans.map(({ at }) => at);
  }

  checkFeeds(wholeRuns: readonly FeedRun[], wholeFolders: readonly FeedFolder[]): void {
    const { operations, scans, transactions, watches, etcdViews } = this.#history;
    const runs = wholeRuns.map((run) => etcdViews?.feedRun(run) ?? run);
    const folders = wholeFolders.map((folder) => etcdViews?.feedFolder(folder) ?? folder);
    const calls = { operations, scans, transactions };
    const problem = checkFeeds(runs, watches, calls) ?? checkFeedFolders(folders, calls);
    if (problem !== null) throw new HistoryViolation('feed', problem);
  }

  async checkBackup(wholeStates: readonly Restored[], claims: readonly BackupClaim[]): Promise<void> {
    const { etcdViews } = this.#history;
    const restored = wholeStates.map((state) => etcdViews?.restore(state) ?? state);
    etcdViews?.backupClaims(claims);
    this.#history.restored.push(...restored);
    for (const { at } of restored) await this.#scanAt(at);
    const { operations, scans, transactions } = this.#history;
    const problem = checkBackups(restored, claims, operations, scans, transactions);
    if (problem !== null) throw new HistoryViolation('backup', problem);
  }

  /** The scan fails if the nodes have dropped the history of this revision. */
  async #scanAt(at: number): Promise<void> {
    const range = { startKey: '', endKey: null, at, pageLimit: 100 };
    const started = this.#history.beginScan(CLIENT, range);
    const outcome = await this.#scheduler.run(this.#cluster.client().scan(range));
    this.#history.finishScan(started, outcome);
    if (outcome.kind === 'snapshot') this.#cluster.reached.count('backups compared with the history of a node');
  }
}
