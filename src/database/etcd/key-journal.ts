// A count of keys stays useful after a write only if the node knows which keys were created or deleted since. The rows
// of an entry tell this without a read: a put creates its key if `create_revision` is the entry's revision, and no
// command writes a tombstone for an absent key. The journal lists these changes (rule etcd-counts-are-exact).
//
// The rows of a restore or of a mirror do not tell whether their key existed. Such a row stops the journal, as does a
// snapshot.

import { decodeText } from '../../base/decode-text.ts';
import { binarySearch } from '../../base/binary-search.ts';
import { equalRanges } from '../../base/bytes.ts';
import { ETCD_KEYS } from '../../base/etcd-keys.ts';
import { detour } from '../../base/failpoints.ts';
import type { Revision } from '../../base/times.ts';
import type { AppliedListener, Group } from '../../replication/groups/group.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import type { Entry } from '../../replication/raft/entry.ts';
import { isTombstone, recordEtcdFields } from '../../storage/lsm/record.ts';
import { USER_DATA } from '../../storage/lsm/row-key.ts';
import { RESTORED_POSITION } from '../commands/etcd/restore.ts';

/** The bounds of a range in Latin-1. These strings sort as their keys do, and compare faster. */
export interface TextRange {
  readonly start: string;
  readonly end: string;
}

interface KeyChange {
  readonly revision: Revision;
  readonly key: string;
  readonly difference: 1 | -1;
}

const MAX_JOURNAL_BYTES = 2 << 20;
/** The memory of a change beside its key. */
const CHANGE_BYTES = 96;
/** A full journal drops at least this many changes at once. */
const DROPPED_CHANGES = 256;
const PREFIX = ETCD_KEYS.startKey;
const rows = new RowReader();

export class KeyJournal implements AppliedListener {
  readonly #group: Group;
  readonly #beforeDrop: (upTo: Revision) => void;
  /** All changes above `#floor`, in order. */
  #changes: KeyChange[] = [];
  #floor: Revision = Infinity;
  #bytes = 0;

  constructor(group: Group, beforeDrop: (upTo: Revision) => void) {
    this.#group = group;
    this.#beforeDrop = beforeDrop;
    group.onApplied(this);
  }

  get isRunning(): boolean {
    return this.#floor !== Infinity;
  }

  start(): void {
    this.#floor = Math.min(this.#floor, this.#group.appliedRevision);
  }

  /** Whether `difference` knows the changes between these revisions. */
  connects(from: Revision, to: Revision): boolean {
    return from === to || (Math.min(from, to) >= this.#floor && Math.max(from, to) <= this.#group.appliedRevision);
  }

  /** How many more keys the range has at `to` than at `from`. */
  difference(range: TextRange, from: Revision, to: Revision): number {
    if (from > to) return -this.difference(range, to, from);
    let sum = 0;
    for (let i = this.#countUpTo(from), end = this.#countUpTo(to); i < end; i++) {
      const { key, difference } = this.#changes[i]!;
      if (key >= range.start && key < range.end) sum += difference;
    }
    return sum;
  }

  entry({ kind, data, revision }: Entry): void {
    if (!this.isRunning || kind !== 'normal') return;
    // Without the entry's revision, only the rows of a mirror have a revision.
    for (rows.open(data, 0, data.length, 0); rows.next();) {
      const { namespace, keyStart, keyLength, recordStart } = rows;
      if (namespace !== USER_DATA || keyLength <= PREFIX.length) continue;
      if (!equalRanges(data, keyStart, PREFIX, 0, PREFIX.length)) continue;
      const { createRevision, position } = recordEtcdFields(data, recordStart);
      if (rows.revision !== 0 || position === RESTORED_POSITION) return this.gap();
      const isDeletion = isTombstone(data, recordStart);
      if (!isDeletion && createRevision !== revision) continue;
      const key = decodeText(data, 'latin1', keyStart, recordStart);
      this.#changes.push({ revision, key, difference: isDeletion ? -1 : 1 });
      this.#bytes += CHANGE_BYTES + key.length;
    }
    if (detour('etcd-journal-full')) this.#dropUpTo(revision);
    while (this.#bytes > MAX_JOURNAL_BYTES) this.#dropUpTo(this.#changes[DROPPED_CHANGES]!.revision);
  }

  gap(): void {
    this.#changes = [];
    this.#floor = Infinity;
    this.#bytes = 0;
  }

  #dropUpTo(revision: Revision): void {
    this.#beforeDrop(revision);
    for (const { key } of this.#changes.splice(0, this.#countUpTo(revision))) this.#bytes -= CHANGE_BYTES + key.length;
    this.#floor = revision;
  }

  #countUpTo(revision: Revision): number {
    return binarySearch(this.#changes.length, (i) => this.#changes[i]!.revision <= revision);
  }
}
