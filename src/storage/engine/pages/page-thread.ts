import type { Clock, Timer } from '../../../ports/clock.ts';
import type { MessageThread } from '../../../ports/message-thread.ts';
import type { TableReader } from '../../lsm/table/table-reader.ts';
import { shareTable } from '../shared-scan.ts';
import type { TableStore } from '../tree/table-store.ts';
import type { TreeView } from '../tree/version-set.ts';
import type { Page, PageMessage, PageRequest, PageThreads } from './page-protocol.ts';

/** If the thread completes no page in such an interval, its waiting pages are declined. */
const STALL_MS = 100;
/** The thread notes no damage. It declines the page, and the cursors report the damage. */
const NO_NOTE = new Float64Array(0);

export interface PageThreadOptions extends PageThreads {
  readonly store: Pick<TableStore, 'keys' | 'path'>;
  readonly clock: Clock;
}

/** The main thread's side of one page reader. It tracks which tables the thread has, and which pages it owes. */
export class PageThread {
  /** The size of the indexes and filters that the thread no longer needs. */
  forgottenBytes = 0;
  readonly #options: PageThreadOptions;
  readonly #thread: MessageThread<PageMessage>;
  readonly #tables = new Map<number, TableReader>();
  #view: TreeView | null = null;
  /** In the order of the replies. A declined page keeps its place until its reply arrives. */
  readonly #waiting: ((page: Page | null) => void)[] = [];
  #replies = 0;
  #isStalled = false;
  #stallTimer: Timer | null = null;
  #stopped: Promise<void> | null = null;

  constructor(options: PageThreadOptions, onEnd: (error: Error | null) => void) {
    this.#options = options;
    this.#thread = options.start({
      onReply: (page) => {
        this.#replies++;
        this.#isStalled = false;
        this.#waiting.shift()!(page);
      },
      onEnd: (error) => {
        this.#stallTimer?.cancel();
        this.#declineAll();
        onEnd(error);
      },
    });
    this.#thread.send({ kind: 'keys', keys: options.store.keys });
  }

  /** Infinite while the thread must get no requests. */
  get queuedPages(): number {
    return this.#isStalled || this.#stopped !== null ? Infinity : this.#waiting.length;
  }

  /** The caller has pinned `view`. Resolves with null if the page is declined. */
  read(view: TreeView, request: PageRequest): Promise<Page | null> {
    if (view !== this.#view) this.#sendTree(view);
    this.#thread.send({ kind: 'read', request });
    if (this.#stallTimer === null) this.#watch();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  forget(fileNumber: number): void {
    const reader = this.#tables.get(fileNumber);
    if (reader === undefined || this.#stopped !== null) return;
    this.#tables.delete(fileNumber);
    this.#view = null;
    this.forgottenBytes += reader.memoryBytes;
    this.#thread.send({ kind: 'forget', fileNumber });
  }

  stop(): Promise<void> {
    return (this.#stopped ??= this.#thread.stop());
  }

  #sendTree(view: TreeView): void {
    // A lost table gets another reader when its file is restored.
    const added = view.levels.flat().filter(({ reader }) => this.#tables.get(reader.fileNumber) !== reader);
    for (const { reader } of added) this.#tables.set(reader.fileNumber, reader);
    const levels = view.levels.map((level) => level.map(({ file }) => file.fileNumber));
    const shared = added.map((table) => shareTable(table, this.#options.store.path(table.file.fileNumber), NO_NOTE));
    this.#thread.send({ kind: 'tree', levels, added: shared });
    this.#view = view;
  }

  /** A single read that hangs must not hold up the pages behind it. */
  #watch(): void {
    const replies = this.#replies;
    this.#stallTimer = this.#options.clock.setTimer(STALL_MS, () => {
      this.#stallTimer = null;
      if (this.#replies === replies) this.#declineAll();
      else if (this.#waiting.length > 0) this.#watch();
    });
  }

  #declineAll(): void {
    this.#isStalled = true;
    for (const resolve of this.#waiting) resolve(null);
  }
}
