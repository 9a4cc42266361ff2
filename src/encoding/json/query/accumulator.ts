// An aggregate is computed in pieces: on each node, in workers, and step by step. Which piece gets which value depends
// on the plan and on failures, but the answer must not. So all that a group keeps is exact and merges in any order:
// counts, decimal sums, extremes and counts of buckets. Numbers and strings get a canonical spelling, and averages are
// divided only at the end.
import { copyBytes } from '../../../base/bytes.ts';
import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { ByteWriter } from '../../codec/items/byte-writer.ts';
import { VarintReader } from '../../codec/varint.ts';
import { PathReader } from '../filter/path-reader.ts';
import { textAt } from '../filter/values.ts';
import { byJson, isKey, KeyPart } from './group-key.ts';
import { orderGroups } from './group-order.ts';
import { GroupTable, type Group } from './group-table.ts';
import { type Measure, writeSized, writeUnsigned } from './partial.ts';
import type { AggregateRequest, GroupOrder } from './request.ts';
import { Results } from './results.ts';
import { SharedArrays } from './shared-arrays.ts';

export const MAX_GROUPS = 10_000;
/** With a `limit`, the response stays small. MAX_GROUPS_BYTES still bounds the memory. */
export const MAX_GROUPS_WITH_LIMIT = 100_000;
export const MAX_GROUPS_BYTES = 16 << 20;
/** An idle worker keeps its empty groups up to this size. */
const MAX_KEPT_BYTES = 4 << 20;
/** The size charged for a group's count and its surrounding JSON. */
const GROUP_BYTES = 48;
const PARTIAL = 'a partial result of an aggregate';

/** The groups of one aggregate. An accumulator must not be used after it has thrown. */
export class Accumulator {
  readonly #parts: readonly KeyPart[];
  readonly #results: Results;
  readonly #sharedArrays: SharedArrays;
  readonly #order: GroupOrder;
  readonly #maxGroups: number;
  readonly #key = new ByteWriter(256);
  #table = new GroupTable();
  #bytes = 0;

  /** Adds the paths of the request to `reader`. An accumulator that only merges needs none. */
  constructor(request: AggregateRequest, reader = new PathReader()) {
    const { groupBy, compute, limit } = request;
    this.#order = request;
    this.#maxGroups = limit === undefined ? MAX_GROUPS : MAX_GROUPS_WITH_LIMIT;
    this.#parts = groupBy.map((by) => new KeyPart(by, reader.add(by.path)));
    this.#results = new Results(compute, reader);
    this.#sharedArrays = new SharedArrays(request, reader);
  }

  /** The size of the groups, as it counts towards their limit. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The sum of the counts of all groups. */
  get count(): number {
    return this.#table.groups.reduce((sum, { count }) => sum + count, 0);
  }

  /** Adds the value that the reader has read last. Throws `too_large` and `invalid_query`. */
  add(): void {
    const key = this.#key;
    key.length = 0;
    for (let i = 0; i < this.#parts.length; i++) {
      const part = this.#parts[i]!;
      if (part.count > 1) {
        this.#addToSeveralGroups();
        return;
      }
      part.write(0, key);
    }
    const group = this.#groupOf(key.room(0), 0, key.length);
    group.count++;
    this.#grow(this.#measure(group.measures));
  }

  /**
   * Returns the groups for `merge` of another accumulator, and forgets their values. The empty groups stay for further
   * values of the same aggregate, because creating a group costs more than reading a value.
   */
  takePartial(): Uint8Array<ArrayBuffer> {
    const writer = new ByteWriter(1024);
    this.writePartial(writer);
    if (this.#bytes > MAX_KEPT_BYTES) {
      this.#table = new GroupTable();
      this.#bytes = 0;
    }
    for (const group of this.#table.groups) this.#clear(group);
    return copyBytes(writer.view());
  }

  /**
   * Appends the groups from number `from` on to a partial result, until it has grown by `maxBytes`.
   * Returns the number of the next group, or null if none is left.
   */
  writePartial(writer: ByteWriter, from = 0, maxBytes = Infinity): number | null {
    const { groups } = this.#table;
    const until = writer.length + maxBytes;
    for (let i = from; i < groups.length; i++) {
      if (writer.length >= until) return i;
      const { key, count, measures } = groups[i]!;
      if (count === 0) continue;
      writeSized(writer, key);
      writeUnsigned(writer, count);
      for (const measure of measures) measure.write(writer);
    }
    return null;
  }

  /**
   * Merges the groups of a partial result from offset `at`, until the end or until `maxBytes` are consumed. Returns the
   * offset at which to continue. Throws `too_large`.
   */
  merge(partial: Uint8Array, at = 0, maxBytes = Infinity): number {
    const reader = new VarintReader(partial, at, partial.length, PARTIAL);
    while (reader.at < reader.end && reader.at - at < maxBytes) {
      const start = reader.skip(reader.varint());
      const group = this.#groupOf(partial, start, reader.at - start);
      group.count += reader.varint();
      this.#mergeMeasures(group, reader);
    }
    return reader.at;
  }

  /** Yields the elements of the response's `groups` one by one. A null only lets the caller pause. */
  *groupTexts(): Generator<string | null> {
    // Without `groupBy` there is one group, even if no value has matched.
    if (this.#parts.length === 0) this.#groupOf(new Uint8Array(0), 0, 0);
    for (const { key, count, measures } of yield* orderGroups(this.#table.groups, this.#order, this.#results)) {
      yield `{"by":${byJson(key)},"count":${count},"values":${this.#results.json(measures)}}`;
    }
  }

  /** Gives the value to the measures, and returns by how many bytes they have grown. */
  #measure(measures: readonly Measure[]): number {
    let grown = 0;
    for (let m = 0; m < measures.length; m++) {
      const measure = measures[m]!;
      const values = this.#results.inputs[m]!;
      grown -= measure.bytes;
      for (let i = 0; i < values.count; i++) measure.add(values.bytes, values.start(i), values.end(i));
      grown += measure.bytes;
    }
    return grown;
  }

  #clear(group: Group): void {
    if (group.count === 0) return;
    group.count = 0;
    for (const measure of group.measures) {
      this.#bytes -= measure.bytes;
      measure.clear();
      this.#bytes += measure.bytes;
    }
  }

  #mergeMeasures({ measures }: Group, reader: VarintReader): void {
    for (const measure of measures) {
      const before = measure.bytes;
      measure.merge(reader);
      this.#grow(measure.bytes - before);
    }
  }

  /**
   * Adds the value to each combination of its distinct `by` values. Its measures are computed once and then merged.
   * Otherwise the cost would be the number of groups times the number of measured elements.
   */
  #addToSeveralGroups(): void {
    const choices = this.#parts.map((part) => this.#distinctTexts(part));
    this.#sharedArrays.check(choices);
    const combinations = choices.reduce((product, texts) => product * texts.length, 1);
    if (combinations > MAX_GROUPS) throw tooManyGroups(`one value whose arrays alone create ${combinations} groups`);
    const measures = this.#results.newMeasures();
    this.#measure(measures);
    const key = this.#key;
    key.length = 0;
    for (const measure of measures) measure.write(key);
    // The keys follow the measures in the same buffer.
    const start = key.length;
    for (let combination = 0; combination < combinations; combination++) {
      key.length = start;
      let rest = combination;
      for (const texts of choices) {
        key.utf8(texts[rest % texts.length]!);
        rest = Math.floor(rest / texts.length);
      }
      const group = this.#groupOf(key.room(0), start, key.length - start);
      group.count++;
      this.#mergeMeasures(group, new VarintReader(key.room(0), 0, start, PARTIAL));
    }
  }

  #distinctTexts(part: KeyPart): string[] {
    const key = this.#key;
    const texts = new Set<string>();
    for (let i = 0; i < part.count; i++) {
      key.length = 0;
      part.write(i, key);
      texts.add(textAt(key.room(0), 0, key.length));
      if (texts.size > MAX_GROUPS) throw tooManyGroups('one value whose array alone creates more groups');
    }
    return [...texts];
  }

  #groupOf(bytes: Uint8Array, start: number, length: number): Group {
    return this.#table.find(bytes, start, length) ?? this.#newGroup(copyBytes(bytes, start, length));
  }

  #newGroup(key: Uint8Array): Group {
    if (!isKey(key, this.#parts.length)) throw new CorruptionError(PARTIAL, 'the key of a group', 'other bytes');
    if (this.#table.groups.length === this.#maxGroups) throw this.#tableIsFull();
    const group = { key, count: 0, measures: this.#results.newMeasures() };
    this.#grow(
      group.measures.reduce((sum, { bytes }) => sum + bytes, GROUP_BYTES + key.length + this.#results.nameBytes),
    );
    this.#table.insert(group);
    return group;
  }

  #tableIsFull(): CairnError {
    if (this.#order.limit !== undefined) return tooManyGroups('more before "limit" applies', MAX_GROUPS_WITH_LIMIT);
    return tooManyGroups(`more. An aggregate with a "limit" may have ${MAX_GROUPS_WITH_LIMIT}`);
  }

  #grow(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes <= MAX_GROUPS_BYTES) return;
    throw new CairnError(
      'too_large',
      `the groups exceed ${MAX_GROUPS_BYTES >> 20} MiB. Ask for fewer groups or results: ` +
        'quantiles and long strings take the most memory',
    );
  }
}

function tooManyGroups(found: string, max = MAX_GROUPS): CairnError {
  return new CairnError(
    'too_large',
    `expected at most ${max} groups, found ${found}. Narrow "filter", make groups wider with "chars" or ` +
      '"step", or use cairn sql',
  );
}
