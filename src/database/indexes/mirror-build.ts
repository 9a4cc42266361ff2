// On a mirror, values have the source's revisions, and entries have the mirror's own, which may be
// a day off. An index row at the entry's revision could lie above the source's next change of its
// key, and a version below the newest one of its row ends the process. So a build on a mirror
// writes the rows of a value at the revision of that value, and leaves out each row that has a
// version there or later: a change since the adoption has written or deleted it.
//
// Those versions may be on disk, and the follower may append faster than the disk answers. So the
// rows are looked up before the step, which then has to look only at what is in memory.

import { copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Revision } from '../../base/times.ts';
import type { Index } from '../commands/index-rows.ts';
import { systemKey, type Key } from '../commands/key.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { INDEXES, LATEST, spaceOf } from '../../storage/lsm/row-key.ts';
import { readyFrom } from '../index-catalog/index-progress.ts';
import { readPartitionRow } from '../writes/mirror-partition-row.ts';
import type { Evaluation } from '../writes/step.ts';
import { entryBytesOf, StoredRows } from '../writes/stored-rows.ts';
import { IndexStep, MAX_STEP_BYTES, type StepOwner } from './index-steps.ts';

interface ListedValue {
  readonly key: Uint8Array;
  readonly revision: Revision;
  readonly expiresAt: Revision;
  readonly bytes: number;
  /** The rows that the index may lack. */
  readonly rows: Set<Key>;
}

const CONCURRENT_READS = 32;

/** Scratch, used within one call. */
const stored = new StoredRows();

/** The next values of a build on a mirror. Create the page before the scan that lists them. */
export class MirrorPage {
  readonly index: Index;
  readonly values: ListedValue[] = [];
  readonly #engine: Engine;
  readonly #memtable: number;
  #bytes = 0;

  constructor(engine: Engine, index: Index) {
    this.index = index;
    this.#engine = engine;
    this.#memtable = engine.activeMemtable;
  }

  get isFull(): boolean {
    return this.#bytes >= MAX_STEP_BYTES;
  }

  /** Whether all that was written since the page was begun is still in memory. */
  get isValid(): boolean {
    return this.#memtable >= this.#engine.oldestMemtable;
  }

  add({ key: keys, keyStart, keyLength, value, valueStart, valueLength, revision }: Cursor): void {
    const key = systemKey(copyBytes(keys, keyStart, keyLength));
    stored.read([this.index], key, value, valueStart, valueLength, revision);
    const { rows: all, expiresAt } = stored;
    const rows = new Set<Key>();
    for (let i = 0; i < all.count; i++)
      rows.add(systemKey(copyBytes(all.bytes, all.start(i), all.end(i) - all.start(i))));
    const bytes = entryBytesOf(all, key);
    this.#bytes += bytes;
    this.values.push({ key: key.bytes, revision, expiresAt, bytes, rows });
  }

  /** Leaves out the rows that have a version at the revision of their value, or later. */
  async leaveOutStored({ replicaId }: Group): Promise<void> {
    const space = spaceOf(replicaId, INDEXES);
    const reads = new Semaphore(CONCURRENT_READS);
    const checks = this.values.map(({ rows, revision }) =>
      reads.run(async () => {
        for (const row of rows) {
          const found = await this.#engine.read(space, row.bytes, row.hash, LATEST);
          if (found !== null && found.revision >= revision) rows.delete(row);
        }
      }),
    );
    await Promise.all(checks);
  }
}

/** Writes the rows that a page lacks. It waits for no lock, as a resolve lies above the value that it replaces. */
export class MirrorBuildStep extends IndexStep {
  readonly #page: MirrorPage;
  readonly #wholeFrom: Revision | null;

  /** With `wholeFrom` no key follows the page, and the index is ready from that source revision at the earliest. */
  constructor(owner: StepOwner, page: MirrorPage, wholeFrom: Revision | null) {
    super(owner, page.index.id);
    this.#page = page;
    this.#wholeFrom = wholeFrom;
  }

  override refusal(): CairnError | null {
    if (!this.#page.isValid)
      return new CairnError(
        'not_ready',
        'a step of the index build will be repeated automatically, because the node flushed its data to disk meanwhile',
      );
    return super.refusal();
  }

  protected take({ state, rows }: Evaluation, maxBytes: number): void {
    const { values } = this.#page;
    let count = 0;
    for (const { key, revision, expiresAt, bytes, rows: lacking } of values) {
      if (rows.count > 0 && rows.length + bytes > maxBytes) break;
      for (const row of lacking) {
        // A row that is not in memory has not changed since it was looked up.
        state.read(row, INDEXES);
        if (state.lastChange < revision) state.indexes.buildRow(rows, row.bytes, key, expiresAt, revision);
      }
      count++;
    }
    this.takenCount = count;
    if (count < values.length || this.#wholeFrom === null) {
      this.progress = { phase: 'building', last: values[count - 1]!.key };
      return;
    }
    // The steps have also left out the rows of values that an entry replaces which was not applied yet.
    const latest = readPartitionRow(state);
    this.progress = readyFrom(Math.max(this.#wholeFrom, latest === 'needs-fetch' ? 0 : latest.highest));
  }
}
