import { NO_BYTES } from '../../../base/bytes.ts';

const NOWHERE = -1;
/** A span is stored as (start, end), and an array as (start, number of its first element, size, end). */
const SPAN_FIELDS = 2;
const ARRAY_FIELDS = 4;
/** `release` shrinks buffers that are larger than this many numbers. */
const MAX_KEPT_NUMBERS = 16;

/**
 * The values of one path in the value that a `PathReader` has read last. An array at the end of the path counts as its
 * elements, one level deep. Without any array, there is exactly one value or the path is missing.
 *
 * Each result is recorded with its offset. If a member name is repeated, `forgetFrom` can therefore discard the results
 * of the earlier member, without extra bookkeeping for this rare case.
 */
export class PathValues {
  /** The bytes that the spans point into. */
  bytes: Uint8Array = NO_BYTES;
  count = 0;
  /** The number of arrays at the end of the path. Can exceed 1 only if the path passes through another array. */
  arrayCount = 0;
  #spans: Int32Array = new Int32Array(4 * SPAN_FIELDS);
  #arrays: Int32Array = new Int32Array(ARRAY_FIELDS);
  #firstMissing = NOWHERE;
  #firstArrayOnWay = NOWHERE;
  #secondArrayOnWay = NOWHERE;
  #firstGap = NOWHERE;

  /**
   * Whether a member on the path is missing somewhere, which equals null. `a.b` is missing in
   * `{"a":[{"b":1},{}]}` and in `{"a":1}`, but not in `{"a":[1]}`: the path skips that element.
   */
  get isMissing(): boolean {
    return this.#firstMissing !== NOWHERE;
  }

  /** Whether the path meets an empty array, or skips an element. That sorts as null, but does not equal null. */
  get hasGap(): boolean {
    return this.#firstGap !== NOWHERE;
  }

  get hasArrayOnWay(): boolean {
    return this.#firstArrayOnWay !== NOWHERE;
  }

  /** Whether the path passes through an array within another array. */
  get hasInnerArrayOnWay(): boolean {
    return this.#secondArrayOnWay !== NOWHERE;
  }

  get endsInArray(): boolean {
    return this.arrayCount > 0;
  }

  get hasArray(): boolean {
    return this.hasArrayOnWay || this.endsInArray;
  }

  start(value: number): number {
    return this.#spans[value * SPAN_FIELDS]!;
  }

  end(value: number): number {
    return this.#spans[value * SPAN_FIELDS + 1]!;
  }

  /** The number of the value that is an array's first element. The others follow it. */
  firstElement(array: number): number {
    return this.#arrays[array * ARRAY_FIELDS + 1]!;
  }

  arraySize(array: number): number {
    return this.#arrays[array * ARRAY_FIELDS + 2]!;
  }

  arrayStart(array: number): number {
    return this.#arrays[array * ARRAY_FIELDS]!;
  }

  arrayEnd(array: number): number {
    return this.#arrays[array * ARRAY_FIELDS + 3]!;
  }

  // The methods below are for PathReader, and for index rows that stand in for a value.

  release(): void {
    if (this.#spans.length > MAX_KEPT_NUMBERS) this.#spans = new Int32Array(MAX_KEPT_NUMBERS);
    if (this.#arrays.length > MAX_KEPT_NUMBERS) this.#arrays = new Int32Array(MAX_KEPT_NUMBERS);
    this.reset(NO_BYTES);
  }

  reset(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.count = this.arrayCount = 0;
    this.#firstMissing = this.#firstArrayOnWay = this.#secondArrayOnWay = this.#firstGap = NOWHERE;
  }

  addValue(start: number, end: number): void {
    const at = this.count++ * SPAN_FIELDS;
    if (at + SPAN_FIELDS > this.#spans.length) this.#spans = doubled(this.#spans);
    this.#spans[at] = start;
    this.#spans[at + 1] = end;
  }

  /** The array's elements are the last `size` values. */
  addArray(start: number, end: number, size: number): void {
    const at = this.arrayCount++ * ARRAY_FIELDS;
    if (at + ARRAY_FIELDS > this.#arrays.length) this.#arrays = doubled(this.#arrays);
    this.#arrays[at] = start;
    this.#arrays[at + 1] = this.count - size;
    this.#arrays[at + 2] = size;
    this.#arrays[at + 3] = end;
    if (size === 0) this.noteGap(start);
  }

  noteMissing(offset: number): void {
    if (this.#firstMissing === NOWHERE) this.#firstMissing = offset;
  }

  noteArrayOnWay(offset: number): void {
    if (this.#firstArrayOnWay === NOWHERE) this.#firstArrayOnWay = offset;
    else if (this.#secondArrayOnWay === NOWHERE) this.#secondArrayOnWay = offset;
  }

  noteGap(offset: number): void {
    if (this.#firstGap === NOWHERE) this.#firstGap = offset;
  }

  forgetFrom(offset: number): void {
    while (this.count > 0 && this.start(this.count - 1) >= offset) this.count--;
    while (this.arrayCount > 0 && this.arrayStart(this.arrayCount - 1) >= offset) this.arrayCount--;
    if (this.#firstMissing >= offset) this.#firstMissing = NOWHERE;
    if (this.#firstArrayOnWay >= offset) this.#firstArrayOnWay = NOWHERE;
    if (this.#secondArrayOnWay >= offset) this.#secondArrayOnWay = NOWHERE;
    if (this.#firstGap >= offset) this.#firstGap = NOWHERE;
  }
}

function doubled(numbers: Int32Array): Int32Array {
  const larger = new Int32Array(2 * numbers.length);
  larger.set(numbers);
  return larger;
}
