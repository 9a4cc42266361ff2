import type { KeyId } from '../../base/key-id.ts';
import { FIRST_RECORD_OFFSET } from './format.ts';

/** The entries of one replica in one segment. */
export interface ReplicaRange {
  readonly group: number;
  readonly replicaId: number;
  /** The highest index that was ever written there, even if a later entry replaced it. */
  maxIndex: number;
}

/** A segment's number, and the offset at which its last record ends. */
export type LogEnd = Pick<Segment, 'number' | 'end'>;

/** What the log must know about a segment to release it. */
export class Segment {
  readonly number: number;
  /** The key of all bytes in its file, also of those after its end; or PLAIN. */
  readonly keyId: KeyId;
  /** Size of its file. */
  fileBytes: number;
  /** Where the next record goes; in a finished segment, where the last one ends. */
  end: number;
  /**
   * True if the first record of this segment is damaged, or if this segment is empty and the next record is damaged.
   * Recovery then needs the previous segment to know the count of vote changes before the damage.
   */
  beginsDamaged = false;
  /** The file has the segment's name once this sequence of the log's ring is durable. */
  headerSequence = 0;
  readonly #ranges = new Map<number, ReplicaRange>();
  #last: ReplicaRange | null = null;

  constructor(number: number, keyId: KeyId, fileBytes: number, end: number) {
    this.number = number;
    this.keyId = keyId;
    this.fileBytes = fileBytes;
    this.end = end;
  }

  noteEntry(group: number, replicaId: number, index: number): void {
    let range = this.#last;
    if (range === null || range.replicaId !== replicaId) {
      range = this.#ranges.get(replicaId) ?? null;
      if (range === null) {
        range = { group, replicaId, maxIndex: index };
        this.#ranges.set(replicaId, range);
      }
      this.#last = range;
    }
    if (index > range.maxIndex) range.maxIndex = index;
  }

  get isEmpty(): boolean {
    return this.end === FIRST_RECORD_OFFSET;
  }

  /** Unpins the replica's entries, which were copied to a later segment or are no longer needed. */
  forget(replicaId: number): void {
    this.#ranges.delete(replicaId);
    this.#last = null;
  }

  /** The highest index of the replica that was written there; -1 for none. */
  lastIndexOf(replicaId: number): number {
    return this.#ranges.get(replicaId)?.maxIndex ?? -1;
  }

  /** Replicas in ascending order of their first entry in the segment. */
  get ranges(): Iterable<ReplicaRange> {
    return this.#ranges.values();
  }
}

/** A group's term and vote as last appended. */
export interface HardState {
  readonly group: number;
  readonly replicaId: number;
  readonly term: number;
  readonly vote: number;
  /** The segment that recorded them as a vote change, whose loss recovery detects. Later segments may repeat them. */
  readonly segment: number;
}

/** Whether a hard state has nothing new but a commit index. */
export function isSameVote(before: HardState | undefined, now: Omit<HardState, 'segment'>): before is HardState {
  return before?.replicaId === now.replicaId && before.term === now.term && before.vote === now.vote;
}
