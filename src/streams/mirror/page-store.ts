// Stores the pages of the source, and advances the watermark past them (rule mirrors-show-the-source).
//
// Rows are first committed in their partitions. Only then is the watermark stored, with their revision and log indexes.
// A crash in between leaves rows above the watermark. Those rows are invisible, and the source sends them again.
//
// If the source has lost the history after the watermark, the mirror copies the source's state at one revision R. Reads
// continue at the old watermark meanwhile. The rows of a copy are not in revision order, so an interrupted copy cannot
// be abandoned: it resumes after its last key, or starts over at a later R.

import { copyBytes } from '../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { immediateSuccessor } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import { sleep } from '../../ports/backoff.ts';
import type { MirrorFields } from './link.ts';
import type { Page, PageQueue } from './page-queue.ts';
import type { Applied } from './partitions.ts';
import { prefixesAfterCopy } from './prefix-change.ts';
import { openRows } from './row-list.ts';
import type { MirrorState, StoredWatermark } from './state.ts';
import type { MirrorContext } from './context.ts';

export interface PageStoreOptions extends MirrorContext {
  readonly generation: () => number;
  /** Changes members of the state. It rejects once the session is over. */
  readonly change: (next: (state: MirrorState) => Partial<MirrorState>) => Promise<void>;
  readonly open: (follow: NonNullable<MirrorFields['follow']>) => PageQueue;
  /** Exchanges a heartbeat, and stores the timeline token that the source gives or withholds. */
  readonly heartbeat: () => Promise<void>;
  /** Ends the session. */
  readonly fail: (error: CairnError) => void;
  readonly onFollowing: () => void;
}

/** Watermarks are rate-limited, because each watermark is a log entry that all nodes must apply and parse. */
const MIN_WATERMARK_INTERVAL_MS = 20;

export class PageStore {
  readonly #options: PageStoreOptions;
  /** All rows up to this revision are committed, at these indexes. */
  #reached: Revision = 0;
  #indexes: number[] = [];
  #hasNewRows = false;
  #storingWatermarks: Promise<void> | null = null;
  #isFollowing = false;

  constructor(options: PageStoreOptions) {
    this.#options = options;
  }

  /** Runs until the session ends, and rejects with the reason. */
  async run(): Promise<void> {
    const { role, logger } = this.#options;
    for (let isHistoryGone = false; ; isHistoryGone = true) {
      try {
        const { mark, copy } = role.state;
        if (isHistoryGone || (copy === null ? mark === null : copy.revision === 0)) await this.#beginCopy();
        const queue = role.state.copy === null ? this.#open({ since: mark!.revision }) : await this.#copy();
        await this.#follow(queue);
      } catch (error) {
        if (errorOrThrow(error).code !== 'history_gone') throw error;
        logger.info(
          { mark: role.state.mark?.revision ?? 0 },
          'the source no longer has the changes that this mirror needs, so the mirror copies the keys again',
        );
      }
      await this.#storingWatermarks;
    }
  }

  #open(follow: NonNullable<MirrorFields['follow']>): PageQueue {
    const { open, host } = this.#options;
    return open({ ...follow, partitions: host.groups.length, storesEtcd: true });
  }

  async #beginCopy(): Promise<void> {
    const { role, change, partitions, generation } = this.#options;
    await change((state) => ({ generation: state.generation + 1, copy: { revision: 0, from: '', isComparing: true } }));
    const sealed = await partitions.seal(generation());
    // Only a comparing copy stores values that are older than the watermark.
    if (role.state.prefixChange !== undefined) return;
    if (sealed.some(({ highest }) => highest > 0)) return;
    await change(({ copy }) => ({ copy: { ...copy!, isComparing: false } }));
  }

  /** Resolves with the stream when the copy is complete. The same stream then delivers the later changes. */
  async #copy(): Promise<PageQueue> {
    const { role, change, partitions, generation, clock } = this.#options;
    const { mark, copy, prefixChange } = role.state;
    let from: Uint8Array = Buffer.from(copy!.from, 'base64');
    const currentAtMs = clock.wallMs();
    const valuesAbove = prefixChange?.stage === 'adding' ? 0 : (mark?.revision ?? 0);
    const queue = this.#open({ since: copy!.revision, isCopy: true, copyFrom: from, valuesAbove });
    for (;;) {
      const pages = await queue.take();
      const { kind, revision } = pages.at(-1)!;
      if (kind === 'changes' || revision < (mark?.revision ?? 0)) {
        throw new CairnError(
          'protocol_error',
          `the source sent a batch of data (${kind}, ` +
            `revision ${revision}) that does not belong to the copy in progress, so the mirror did not store it`,
        );
      }
      if (prefixChange !== undefined && revision === mark?.revision) {
        throw new CairnError(
          'not_ready',
          'the new --mirror-prefix is not applied yet, ' +
            'because the edge must first receive a newer revision from its source; it retries automatically',
        );
      }
      if (role.state.copy!.revision === 0) {
        // With a token from before this copy, a restart of a source whose disk is full would look like a rewind.
        if (mark !== null) await this.#options.heartbeat();
        await change((state) => ({ copy: { ...state.copy!, revision, currentAtMs } }));
      }
      const lists = pages.map(({ rows }) => rows);
      const endKey = kind === 'copy-end' ? null : (keyAfterLast(pages) ?? from);
      if (copy!.isComparing) await partitions.replace(generation(), lists, { startKey: from, endKey }, revision);
      else await partitions.apply(generation(), lists);
      this.#stored();
      if (endKey === null) {
        // The seal returns indexes that also cover the parts of the copy that an earlier replicator has stored.
        const indexes = (await partitions.seal(generation())).map(({ index }) => index);
        await change((state) => ({
          ...prefixesAfterCopy(state),
          copy: null,
          historyFrom: revision,
          mark: this.#watermarkAt(revision, indexes, state),
        }));
        return queue;
      }
      from = endKey;
      await change((state) => ({ copy: { ...state.copy!, from: Buffer.from(endKey).toString('base64') } }));
    }
  }

  async #follow(queue: PageQueue): Promise<void> {
    const { role, partitions, generation, staleness } = this.#options;
    this.#reached = role.state.mark!.revision;
    this.#indexes = [...role.state.mark!.indexes];
    for (;;) {
      const pages = await queue.take();
      const lists = pages.map(({ rows }) => rows);
      this.#note(await partitions.apply(generation(), lists), pages.at(-1)!.revision);
      this.#stored();
      // Without new rows, the watermark is stored only if a read timestamp or a promotion is waiting for it.
      const { mark, promotion } = role.state;
      const isAwaited = (staleness.newest?.revision ?? 0) > mark!.revision || promotion?.stage === 'fencing';
      if (this.#hasNewRows || isAwaited) this.#storingWatermarks ??= this.#storeWatermarks();
    }
  }

  #note(applied: readonly Applied[], revision: Revision): void {
    for (const { partition, index } of applied) this.#indexes[partition] = Math.max(this.#indexes[partition]!, index);
    this.#hasNewRows ||= applied.length > 0;
    this.#reached = Math.max(this.#reached, revision);
  }

  #stored(): void {
    if (!this.#isFollowing) this.#options.onFollowing();
    this.#isFollowing = true;
  }

  /** Stores watermarks until they have caught up with `#reached`. Further pages are applied concurrently. */
  async #storeWatermarks(): Promise<void> {
    const { role, change, clock, fail } = this.#options;
    try {
      do {
        const pause = sleep(clock, MIN_WATERMARK_INTERVAL_MS);
        // A promotion that another node has requested changes the same setting, and has priority.
        if (this.#reached > role.state.mark!.revision && !role.setting.isContended) {
          this.#hasNewRows = false;
          await change((state) => ({ mark: this.#watermarkAt(this.#reached, [...this.#indexes], state) }));
        }
        await pause;
      } while (this.#reached > (role.state.mark?.revision ?? Infinity));
    } catch (error) {
      fail(errorOrThrow(error));
    }
    this.#storingWatermarks = null;
  }

  #watermarkAt(revision: Revision, indexes: readonly number[], { mark, copy }: MirrorState): StoredWatermark {
    // The last watermark of an earlier session may have been committed after this one began.
    if (mark !== null && mark.revision > revision) return mark;
    const { staleness, clock } = this.#options;
    const currentAtMs = staleness.wallMsOf(revision) ?? copy?.currentAtMs ?? mark?.currentAtMs ?? clock.wallMs();
    return { revision, indexes, currentAtMs };
  }
}

function keyAfterLast(pages: readonly Page[]): Uint8Array | null {
  const page = pages.findLast(({ rows }) => rows.length > 0);
  if (page === undefined) return null;
  const rows = openRows(page.rows);
  while (rows.next());
  return immediateSuccessor(copyBytes(page.rows, rows.keyStart, rows.keyLength));
}
