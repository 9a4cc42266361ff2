import { CorruptionError } from '../../../base/errors.ts';
import { Keyring, NO_DIRECTORY_KEYS } from '../../../encoding/codec/keyring.ts';
import { DiskError, type SyncDisk } from '../../../ports/disk.ts';
import { readSpace } from '../../lsm/row-key.ts';
import { tableIdentity } from '../../lsm/table/block-codec.ts';
import { TableIndex } from '../../lsm/table/table-index.ts';
import type { SharedTable } from '../jobs/sync-block-source.ts';
import { PageBlocks, PageDeclined, type AttachedTable } from './page-blocks.ts';
import { PageMerge, type SortedRuns } from './page-merge.ts';
import type { Page, PageMessage, PageRequest } from './page-protocol.ts';

/** The work of a page reader's thread. It keeps the tables open between pages. */
export class PageReader {
  readonly #blocks: PageBlocks;
  readonly #merge: PageMerge;
  readonly #reply: (page: Page | null) => void;
  readonly #tables = new Map<number, AttachedTable>();
  readonly #runsBySpace = new Map<number, SortedRuns>();
  #runs: SortedRuns = [];
  #keyring = new Keyring(NO_DIRECTORY_KEYS);

  constructor(
    disk: Pick<SyncDisk, 'open'>,
    nowMs: () => number,
    reply: (page: Page | null) => void,
    maxOpenFiles: number = Infinity,
  ) {
    this.#blocks = new PageBlocks(disk, nowMs, maxOpenFiles);
    this.#merge = new PageMerge(this.#blocks);
    this.#reply = reply;
  }

  handle(message: PageMessage): void {
    switch (message.kind) {
      case 'keys':
        this.#keyring = new Keyring(message.keys);
        break;
      case 'tree':
        for (const table of message.added) this.#attach(table);
        this.#setLevels(message.levels.map((level) => level.map((fileNumber) => this.#tables.get(fileNumber)!)));
        break;
      case 'forget':
        this.#tables.delete(message.fileNumber);
        this.#blocks.closeFile(message.fileNumber);
        break;
      case 'read':
        this.#reply(this.#read(message.request));
        break;
    }
  }

  close(): void {
    this.#blocks.closeFiles();
  }

  #attach({ file, path, keyId, filter, properties, index: arrays }: SharedTable): void {
    const { fileNumber, smallestRow, largestRow } = file;
    const { cipher } = tableIdentity(this.#keyring, fileNumber, keyId);
    const index = new TableIndex(arrays);
    this.#tables.set(fileNumber, { fileNumber, cipher, path, smallestRow, largestRow, filter, properties, index });
  }

  #setLevels([level0 = [], ...deeper]: readonly (readonly AttachedTable[])[]): void {
    this.#runs = [...level0.map((table) => [table]), ...deeper];
    this.#runsBySpace.clear();
  }

  #read(request: PageRequest): Page | null {
    try {
      return this.#merge.read(request, (space) => this.#runsOf(space));
    } catch (error) {
      if (error instanceof PageDeclined) return null;
      if (!(error instanceof CorruptionError || error instanceof DiskError)) throw error;
      // The cursors read the same blocks again, and report any damage. Closing the files helps after EMFILE.
      this.#blocks.closeFiles();
      return null;
    }
  }

  #runsOf(space: number): SortedRuns {
    const known = this.#runsBySpace.get(space);
    if (known !== undefined) return known;
    const overlaps = ({ smallestRow, largestRow }: AttachedTable): boolean =>
      readSpace(smallestRow, 0) <= space && space <= readSpace(largestRow, 0);
    const runs = this.#runs.map((tables) => tables.filter(overlaps)).filter((tables) => tables.length > 0);
    this.#runsBySpace.set(space, runs);
    return runs;
  }
}
