// Keys are hashed to partitions, so one partition is a random sample of a prefix. The planner counts
// in it, and needs no statistics that could grow old. It sees only keys under the prefix of the query,
// so that its choice tells nothing about others.

import { copyBytes } from '../../../base/bytes.ts';
import { errorOrThrow } from '../../../base/errors.ts';
import { immediateSuccessor, type KeyRange } from '../../../base/key-ranges.ts';
import type { Revision } from '../../../base/times.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { ScanRange } from '../../../storage/engine/range-cursors.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { Cursor } from '../../../storage/lsm/cursor.ts';
import { INDEXES, spaceOf, USER_DATA } from '../../../storage/lsm/row-key.ts';
import { DiskError } from '../../../ports/disk.ts';
import type { TimeSlice } from '../../../ports/slice.ts';
import { RecordView } from '../../reads/record-view.ts';
import { SkipScan } from '../index-reads/skip-scan.ts';
import type { AccessPath } from './access-path.ts';

/** Copies of values end at this size. */
const MAX_VALUE_BYTES = 512 << 10;
/** The clock is read once for this many rows, because counting a row is much cheaper than reading the clock. */
const ROWS_PER_STEP = 32;
/** A count may step over this many rows between subranges for each row of its limit. */
const GAP_ROWS_PER_ROW = 16;

export interface SampleOptions {
  readonly engine: Pick<Engine, 'scan'>;
  /** The local replicas that show the revision. */
  readonly groups: readonly Pick<Group, 'replicaId'>[];
  /** How many partitions the query reads. */
  readonly partitions: number;
  readonly revision: Revision;
  readonly range: KeyRange;
  readonly slice: TimeSlice;
}

/** What an access path reads. */
export interface RowCount {
  irregular: number;
  regular: number;
  /** The regular rows that the filter allows. */
  admitted: number;
  /** The admitted rows that an aggregate takes in place of their values. */
  enough: number;
  /** False if the counts are only lower bounds. */
  isExact: boolean;
}

export interface SampledValue {
  readonly key: Uint8Array;
  /** Null for a raw value. */
  readonly json: Uint8Array | null;
}

/** The first and the last values of the prefix. If `last` is empty, `first` has all. */
export interface SampledValues {
  readonly first: readonly SampledValue[];
  readonly last: readonly SampledValue[];
}

export class Sample {
  /** The ratio of the full data to this sample. */
  readonly scale: number;
  readonly slice: TimeSlice;
  /** The mean size of a key with its value, in the last `countKeys`. */
  itemBytes = 0;
  readonly #options: SampleOptions;
  readonly #groups: SampleOptions['groups'];
  #values: { readonly max: number; readonly ends: Promise<SampledValues> } | undefined;

  /** It has one partition, unless it is `wide`. */
  constructor(options: SampleOptions, isWide = false) {
    this.#options = options;
    this.#groups = isWide ? options.groups : options.groups.slice(0, 1);
    this.scale = options.partitions / Math.max(1, this.#groups.length);
    this.slice = options.slice;
  }

  /** A sample of all local replicas, or null if that would be no larger than this sample. */
  get wide(): Sample | null {
    return this.#groups.length < this.#options.groups.length ? new Sample(this.#options, true) : null;
  }

  async countKeys(max: number): Promise<number> {
    let count = 0;
    let bytes = 0;
    await this.#walk(USER_DATA, this.#options.range, false, ({ keyLength, valueLength }) => {
      bytes += keyLength + valueLength;
      return ++count < max;
    });
    this.itemBytes = bytes / Math.max(1, count);
    return count;
  }

  /** The ranges must have no rows of other keys. */
  async countRows(path: AccessPath, max: number): Promise<RowCount> {
    const count = { irregular: 0, regular: 0, admitted: 0, enough: 0, isExact: true };
    let gapRows = 0;
    for (const range of path.ranges) {
      const { start, end, indexPrefix, constants } = range;
      const skipScan = SkipScan.of(path, range, this.#groups.length, null);
      const visit = (row: Cursor): boolean => {
        if (constants.length === 0) count.irregular++;
        else if (skipScan === null || skipScan.visit(row, null)) {
          count.regular++;
          count.admitted++;
          if (path.fields?.read(row.key, row.keyStart)) count.enough++;
        } else if (path.reaches(row.key, row.keyStart)) count.regular++;
        else gapRows++;
        return (count.isExact = count.irregular + count.regular < max && gapRows < GAP_ROWS_PER_ROW * max);
      };
      const isBackward = skipScan !== null && path.isBackward;
      await this.#walk(INDEXES, { startKey: start, endKey: end, indexPrefix }, isBackward, visit, skipScan);
      if (!count.isExact) break;
    }
    return count;
  }

  /** The first range of a path has the irregular rows under the query's prefix. */
  async countIrregular({ ranges: [range] }: AccessPath, max: number): Promise<number> {
    const { start: startKey, end: endKey, indexPrefix } = range!;
    let count = 0;
    await this.#walk(INDEXES, { startKey, endKey, indexPrefix }, false, () => ++count < max);
    return count;
  }

  /** Up to `max` values from each end of the prefix. */
  values(max: number): Promise<SampledValues> {
    if (this.#values?.max !== max) this.#values = { max, ends: this.#readValues(max) };
    return this.#values.ends;
  }

  async #readValues(max: number): Promise<SampledValues> {
    const { range } = this.#options;
    const first = await this.#copyValues(range, false, max);
    if (first.isAll) return { first: first.values, last: [] };
    const last = await this.#copyValues(
      { ...range, startKey: immediateSuccessor(first.values.at(-1)!.key) },
      true,
      max,
    );
    return last.isAll
      ? { first: [...first.values, ...last.values], last: [] }
      : { first: first.values, last: last.values };
  }

  async #copyValues(
    range: KeyRange,
    isBackward: boolean,
    max: number,
  ): Promise<{ values: SampledValue[]; isAll: boolean }> {
    const values: SampledValue[] = [];
    const record = new RecordView();
    let bytes = 0;
    const hasRoom = (): boolean => values.length < max && bytes < MAX_VALUE_BYTES;
    await this.#walk(USER_DATA, range, isBackward, (cursor) => {
      record.set(cursor.value, cursor.valueStart, cursor.valueLength, cursor.revision);
      const json =
        record.contentType === ''
          ? Buffer.from(record.bytes.subarray(record.start, record.start + record.length))
          : null;
      values.push({ key: copyBytes(cursor.key, cursor.keyStart, cursor.keyLength), json });
      bytes += record.length;
      return hasRoom();
    });
    return { values, isAll: hasRoom() };
  }

  /** Visits rows until `visit` returns false. */
  async #walk(
    namespace: number,
    { startKey, endKey, indexPrefix }: Pick<ScanRange, 'startKey' | 'endKey' | 'indexPrefix'>,
    isBackward: boolean,
    visit: (cursor: Cursor) => boolean,
    skipScan: SkipScan | null = null,
  ): Promise<void> {
    const { engine, revision, slice } = this.#options;
    if (this.#groups.length === 0) return;
    const spaces = this.#groups.map(({ replicaId }) => spaceOf(replicaId, namespace));
    const cursor = engine.scan({ spaces, startKey, endKey, at: revision, indexPrefix });
    try {
      for (let count = 0; count === 0 || (cursor.valid && visit(cursor)); count++) {
        while (!move(cursor, count === 0, isBackward, skipScan)) {
          await cursor.load();
          if (slice.step()) await slice.turn();
        }
        if (count % ROWS_PER_STEP === ROWS_PER_STEP - 1 && slice.step()) await slice.turn();
      }
    } catch (error) {
      // A damaged table makes a worse plan. The query itself can still read another replica.
      if (!(error instanceof DiskError)) errorOrThrow(error);
    } finally {
      cursor.close();
    }
  }
}

function move(cursor: Cursor, isFirst: boolean, isBackward: boolean, skipScan: SkipScan | null): boolean {
  if (isFirst) return isBackward ? cursor.seekToLast() : cursor.seekToFirst();
  if (skipScan !== null) return skipScan.move(cursor);
  return isBackward ? cursor.previous() : cursor.next();
}
