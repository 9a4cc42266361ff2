// Splits the changes of a watch into batches.
//
// The size of a change is known only after it is encoded, and only the next change shows whether a revision is
// complete. So changes are written to one buffer, and the *cut* is the last offset at which a batch may end: between
// two revisions, or before an expiry. When the buffer exceeds the limit, the changes before the cut become a batch
// (rule feeds-keep-transactions-whole).
import { CairnError } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import type { Revision } from '../../base/times.ts';
import { ByteWriter } from '../../encoding/codec/items/byte-writer.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import { keyOf, type Change } from '../../database/watch/change.ts';
import { LINES_FORMAT, messageFormat, writeStateElement, type BatchFormat } from './batch-formats.ts';
import type { Position } from './checkpoints.ts';
import type { Feed } from './definition.ts';

export interface Batch {
  /** Null if there is nothing to send, and only the position advances. */
  readonly body: Uint8Array | null;
  /** The revision of each change. All keys of the initial state have the revision of that state. */
  readonly revisions: readonly Revision[];
  /** The keys of the first changes. The status shows them if the batch fails. */
  readonly keys: readonly string[];
  /** The feed's position after the sink has confirmed this batch. */
  readonly position: Position;
  /**
   * True if the batch ends among keys that expire at the same revision. A checkpoint cannot express such a position.
   */
  readonly splitsRevision: boolean;
}

const MAX_NAMED_KEYS = 10;
const FIRST_BYTES = 4 << 10;

export class Batches {
  readonly #feed: Feed;
  readonly #format: BatchFormat;
  /** The maximum size of a batch's changes. The writes of a single revision may exceed it. */
  readonly #roomBytes: number;
  readonly #maxRevisionBytes: number;
  readonly #writer: ByteWriter;
  readonly #full = new Fifo<Batch>();
  /** The position after the last batch that was built. */
  #position: Position;
  /** The revision of each change in the buffer, and of the last change that was written. */
  readonly #revisions: Revision[] = [];
  #newest: Revision = 0;
  /** The size, the number and the newest revision of the changes before the cut. */
  #cutBytes = 0;
  #cutChanges = 0;
  #cutNewest: Revision = 0;
  /** All changes up to this revision lie before the cut. */
  #cutUpTo: Revision;
  /** The first keys before the cut, and the first changes after the cut. Only keys that a batch reports are decoded. */
  readonly #cutKeys: string[] = [];
  readonly #uncut: Change[] = [];

  constructor(feed: Feed, position: Position, maxRevisionBytes: number) {
    this.#feed = feed;
    this.#format = feed.sink.type === 'files' ? LINES_FORMAT : messageFormat(feed);
    this.#roomBytes = feed.maxBytes - this.#format.frameBytes;
    this.#maxRevisionBytes = maxRevisionBytes;
    this.#writer = new ByteWriter(FIRST_BYTES, 2 * Math.max(FIRST_BYTES, feed.maxBytes));
    this.#position = position;
    this.#cutUpTo = position.revision;
  }

  /** The newest full batch that has not been taken yet. */
  get lastFull(): Batch | undefined {
    return this.#full.length > 0 ? this.#full.at(this.#full.length - 1) : undefined;
  }

  /** How many full batches wait. */
  get waiting(): number {
    return this.#full.length;
  }

  /** Adds a key of the initial state. A batch may end between any two such keys. */
  addItem(item: ItemView): void {
    this.#cut(this.#cutUpTo);
    writeStateElement(this.#writer, item, this.#feed.keysOnly);
    this.#revisions.push(this.#cutUpTo);
    if (this.#isOverfull) {
      const stateFrom = keyOfItem(item).toString('hex');
      // The batch reports revision 0. Otherwise a receiver would skip the remaining keys, whose revisions are old.
      this.#full.push(this.#seal({ ...this.#position, stateFrom }, 0, this.#cutUpTo));
    }
    if (this.#cutKeys.length < MAX_NAMED_KEYS) this.#cutKeys.push(keyOfItem(item).toString());
  }

  /** The last batch of the state is sent even if it is empty: it says that the state is complete. */
  endState(): void {
    this.#cut(this.#cutUpTo);
    this.#full.push(this.#seal({ ...this.#position, stateFrom: null }, this.#cutUpTo, this.#cutUpTo));
  }

  /** Throws `too_large` if the changes of one revision exceed `maxRevisionBytes`. */
  add(change: Change): void {
    const { revision, position } = change;
    if (position !== null && !this.#format.hasExpiries) return;
    // Within a revision, writes come before expiries.
    if (revision > this.#newest || position !== null) this.#cut(revision - 1);
    this.#format.write(this.#writer, change);
    this.#revisions.push(revision);
    if (this.#uncut.length < MAX_NAMED_KEYS) this.#uncut.push(change);
    this.#newest = revision;
    if (this.#isOverfull) this.#full.push(this.#sealChanges());
    if (this.#writer.length > this.#maxRevisionBytes) throw this.#tooLarge(revision);
  }

  /** Records that all changes up to this revision have been added. */
  reach(revision: Revision): void {
    if (revision >= this.#newest) this.#cut(revision);
  }

  /** Returns the next batch, or null. A batch that is not full is returned only with `mayBeShort`. */
  take(mayBeShort: boolean): Batch | null {
    if (this.#full.length > 0) return this.#full.shift()!;
    if (this.#position.stateFrom !== null) return null;
    if (this.#cutBytes > 0) return mayBeShort || this.#cutBytes >= this.#roomBytes ? this.#sealChanges() : null;
    if (this.#cutUpTo <= this.#position.revision) return null;
    this.#position = { ...this.#position, revision: this.#cutUpTo };
    return { body: null, revisions: [], keys: [], position: this.#position, splitsRevision: false };
  }

  get #isOverfull(): boolean {
    return this.#writer.length > this.#roomBytes && this.#cutBytes > 0;
  }

  #cut(upTo: Revision): void {
    this.#cutBytes = this.#writer.length;
    this.#cutChanges = this.#revisions.length;
    while (this.#uncut.length > 0) {
      const change = this.#uncut.shift()!;
      if (this.#cutKeys.length < MAX_NAMED_KEYS) this.#cutKeys.push(Buffer.from(keyOf(change)).toString());
    }
    this.#cutNewest = this.#newest;
    if (upTo > this.#cutUpTo) this.#cutUpTo = upTo;
  }

  #sealChanges(): Batch {
    const revision = Math.min(this.#cutNewest, this.#cutUpTo);
    return this.#seal({ revision: this.#cutUpTo, batchRevision: revision, stateFrom: null }, revision, this.#cutNewest);
  }

  /** Builds a batch from the changes before the cut, and moves the remaining changes to the start of the buffer. */
  #seal(position: Position, revision: Revision, newest: Revision): Batch {
    const writer = this.#writer;
    const written = writer.view();
    const after = this.#position.stateFrom === null ? this.#position.batchRevision : 0;
    const body = this.#format.body(written.subarray(0, this.#cutBytes), { after, revision, newest });
    const revisions = this.#revisions.splice(0, this.#cutChanges);
    const batch = {
      body,
      revisions,
      keys: this.#cutKeys.splice(0),
      position,
      splitsRevision: newest > position.revision,
    };
    const restBytes = written.length - this.#cutBytes;
    writer.reset();
    writer.room(restBytes).set(written.subarray(this.#cutBytes));
    writer.length = restBytes;
    this.#cutBytes = this.#cutChanges = 0;
    this.#position = position;
    return batch;
  }

  #tooLarge(revision: Revision): CairnError {
    const problem = `the changes of revision ${revision} exceed the limit of ${this.#maxRevisionBytes} bytes`;
    return new CairnError('too_large', `${problem}; to skip them, resume the feed with --since ${revision}`);
  }
}

function keyOfItem({ key, keyStart, keyLength }: ItemView): Buffer {
  return Buffer.from(key.subarray(keyStart, keyStart + keyLength));
}
