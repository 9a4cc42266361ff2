import type { Prng } from '../prng.ts';
import { parseLogFileName } from '../../src/storage/log/file-names.ts';
import {
  alignUp,
  checksumSeed,
  FIRST_RECORD_OFFSET,
  isValidRecord,
  readSegmentHeader,
  RECORD_HEADER_BYTES,
  RECORD_MAGIC,
  recordBodyBytes,
  recordDurableOffset,
} from '../../src/storage/log/format.ts';
import type { SimDisk } from '../ports/sim-disk.ts';

interface Record {
  readonly path: string;
  readonly offset: number;
  readonly bytes: number;
}

/** One flipped bit in the log of a stopped node, or one in each of two records. */
export class FlippedRecord {
  readonly #path: string;
  readonly #offset: number;
  readonly #bit: number;
  #neighbour: FlippedRecord | null = null;

  private constructor(path: string, offset: number, bit: number) {
    this.#path = path;
    this.#offset = offset;
    this.#bit = bit;
  }

  /**
   * Flips a bit in a record that a later record confirms as durable: `any` of them, or the `last`. `tail` selects the
   * record after those, whose damage looks like a torn write. Returns null if there is no such record.
   */
  static in(disk: SimDisk, prng: Prng, which: 'any' | 'last' | 'tail' = 'any'): FlippedRecord | null {
    const { stated, unstated } = allRecords(disk);
    const records = which === 'tail' ? unstated : stated;
    if (records.length === 0) return null;
    const flipped = FlippedRecord.#of(which === 'any' ? prng.pick([...records]) : records.at(-1)!, prng);
    flipped.flip(disk);
    return flipped;
  }

  /** Prepares a flip for each record that a later record confirms as durable, without applying any. */
  static each(disk: SimDisk, prng: Prng): FlippedRecord[] {
    return allRecords(disk).stated.map((record) => FlippedRecord.#of(record, prng));
  }

  /** Flips a bit in each of two adjacent records, so that the summary of the first record is lost too. */
  static inNeighbours(disk: SimDisk, prng: Prng): FlippedRecord | null {
    const records = allRecords(disk).stated;
    const at = prng.below(Math.max(1, records.length - 1));
    const pair = records.slice(at, at + 2).map((record) => FlippedRecord.#of(record, prng));
    const [first, second] = pair;
    if (first === undefined) return null;
    first.#neighbour = second ?? null;
    first.flip(disk);
    return first;
  }

  static #of({ path, offset, bytes }: Record, prng: Prng): FlippedRecord {
    return new FlippedRecord(path, offset + prng.below(bytes), prng.below(8));
  }

  /** Flips the bits. A second call restores them. */
  flip(disk: SimDisk): void {
    this.#neighbour?.flip(disk);
    disk.flipBit(this.#path, this.#offset, this.#bit);
  }
}

interface Records {
  /** Later records, or the next segment, say that these are durable. */
  readonly stated: readonly Record[];
  readonly unstated: readonly Record[];
}

function allRecords(disk: SimDisk): Records {
  const paths = disk.paths().filter((path) => path.endsWith('.log'));
  const found = paths.map((path, i) => recordsOf(disk, path, i === paths.length - 1));
  return { stated: found.flatMap(({ stated }) => stated), unstated: found.at(-1)?.unstated ?? [] };
}

function recordsOf(disk: SimDisk, path: string, isLast: boolean): Records {
  const handle = disk.blocking.open(path, 'read');
  const file = new Uint8Array(handle.size());
  for (let at = 0; at < file.length;) at += handle.read(file.subarray(at), at);
  handle.close();
  const segment = parseLogFileName(path.slice(path.lastIndexOf('/') + 1))!.number;
  const header = readSegmentHeader(file, file.length, segment);
  if (header === null) return { stated: [], unstated: [] };
  const seed = checksumSeed(header.logId);
  const records: Record[] = [];
  let durable = 0;
  for (let at = FIRST_RECORD_OFFSET; isValidRecord(file, at, file.length, segment, RECORD_MAGIC, seed);) {
    const bytes = RECORD_HEADER_BYTES + recordBodyBytes(file, at);
    records.push({ path, offset: at, bytes });
    durable = Math.max(durable, recordDurableOffset(file, at));
    at += alignUp(bytes);
  }
  const isStated = ({ offset }: Record): boolean => !isLast || offset < durable;
  return { stated: records.filter(isStated), unstated: records.filter((record) => !isStated(record)) };
}
