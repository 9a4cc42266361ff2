import type { BackupClaim, Restored } from '../../checkers/backups.ts';
import type { FeedFolder } from '../../checkers/feed-files.ts';
import type { FeedRun } from '../../checkers/feeds.ts';
import { findInClaims, findInFeedFolder, findInFeedRun, findInRestore } from '../../checkers/mirrors/deliveries.ts';
import type { RowHistory } from '../../checkers/queries/row-history.ts';
import { HistoryViolation } from '../check-history.ts';
import type { Oracle } from '../features/oracle.ts';
import type { MirrorWorld } from './mirror-world.ts';
import type { Site } from './site.ts';

/** Judges the feeds and the backup of a site by the last branch of which that site was the source. */
export class SiteOracle implements Oracle {
  readonly prefixes: readonly string[] = ['', '', 'a/', 'b/1'];
  readonly filters: readonly string[] = ['{"color":"red"}', '{"color":{"$in":["green","blue"]}}'];
  readonly #world: MirrorWorld;
  readonly #site: Site;

  constructor(world: MirrorWorld, site: Site) {
    this.#world = world;
    this.#site = site;
  }

  point(): number {
    return Math.round(this.#world.scheduler.nowMs * 1000);
  }

  writtenRevisions(): number[] {
    const revisions = this.#site.committedRows().map(({ revision }) => revision);
    return revisions.sort((a, b) => a - b);
  }

  /** The history has the state at every revision, so no scan is needed for a comparison. */
  scannedRevisions(): number[] {
    return [];
  }

  checkFeeds(runs: readonly FeedRun[], folders: readonly FeedFolder[]): void {
    const history = this.#world.historyAt(this.#site);
    for (const run of runs) this.#judge('feed', findInFeedRun(run, history));
    for (const folder of folders) this.#judge('feed', findInFeedFolder(folder, history));
    this.#count('feeds', runs.length + folders.length);
  }

  /** After a rewind the backup has either stopped in the lost branch, or has nothing of it. It never mixes the two. */
  checkBackup(restored: readonly Restored[], claims: readonly BackupClaim[]): void {
    const { rewind, reached } = this.#world;
    const branches = [this.#world.historyAt(this.#site), ...(rewind?.site === this.#site ? [rewind.lost] : [])];
    const mustFitOne = (find: (history: RowHistory) => string | null): void => {
      const problems = branches.map(find);
      if (!problems.includes(null)) this.#judge('backup', problems.join('; and in the lost branch, '));
    };
    mustFitOne((history) => restored.map((state) => findInRestore(state, history)).find(Boolean) ?? null);
    mustFitOne((history) => findInClaims(claims, history));
    if (branches.length > 1) reached.count('restores checked after a rewind', restored.length);
    this.#count('restores', restored.length);
  }

  #judge(promise: HistoryViolation['promise'], problem: string | null): void {
    if (problem !== null) throw new HistoryViolation(promise, `at ${this.#site.name}, ${problem}`);
  }

  #count(what: string, count: number): void {
    const { source, promotions, reached } = this.#world;
    if (promotions > 0)
      reached.count(`${what} of a ${this.#site === source ? 'promoted' : 'former'} source checked`, count);
  }
}
