import { xxHash32 } from '../../base/hash.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import type { Entry } from '../../replication/raft/entry.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { ALL_CHILDREN, NO_CHILD, type RoutedRow, type RowRouter } from '../../storage/engine/jobs/split-slice.ts';
import { MAX_USER_KEY_BYTES, spaceOf } from '../../storage/lsm/row-key.ts';

/** A row of a log entry, as a router sees it. */
class EntryRow extends RowReader implements RoutedRow {
  get key(): Uint8Array {
    return this.bytes;
  }

  get value(): Uint8Array {
    return this.bytes;
  }

  get valueStart(): number {
    return this.recordStart;
  }

  get valueLength(): number {
    return this.recordLength;
  }
}

/** Inserts the rows of the parents' log entries into the replicas of their children. */
export class ChildWriter {
  readonly #engine: Engine;
  readonly #router: RowRouter;
  readonly #firstReplicaId: number;
  readonly #childrenPerParent: number;
  readonly #row = new EntryRow();
  readonly #key = new Uint8Array(MAX_USER_KEY_BYTES);

  constructor(engine: Engine, router: RowRouter, firstReplicaId: number, childrenPerParent: number) {
    this.#engine = engine;
    this.#router = router;
    this.#firstReplicaId = firstReplicaId;
    this.#childrenPerParent = childrenPerParent;
  }

  /** Call it between two applied entries. */
  write(parent: number, { kind, data, revision }: Entry): void {
    if (kind !== 'normal') return;
    const firstChild = parent * this.#childrenPerParent;
    for (const row = this.#row.open(data, 0, data.length, revision); row.next();) {
      const child = this.#router.childOf(row);
      if (child === ALL_CHILDREN) for (let i = 0; i < this.#childrenPerParent; i++) this.#insert(firstChild + i);
      else if (child !== NO_CHILD) this.#insert(child);
    }
  }

  /** The rows of an entry may go into several memtables, because a crash discards children that are not flushed. */
  #insert(partition: number): void {
    const row = this.#row;
    const key = this.#key;
    const { bytes, keyStart, keyLength, recordStart, recordLength } = row;
    for (let i = 0; i < keyLength; i++) key[i] = bytes[keyStart + i]!;
    this.#router.renumber(row, key, 0, partition);
    const space = spaceOf(this.#firstReplicaId + partition, row.namespace);
    const hash = xxHash32(key, 0, keyLength);
    this.#engine.prepare(keyLength + recordLength, 1);
    this.#engine.insert(space, key, 0, keyLength, hash, row.revision, bytes, recordStart, recordLength);
  }
}
