// A merge of partitions costs more than counting their index rows, and an aggregate needs no order. So an aggregate
// with many rows reads its partitions one after another. With few rows, a cursor for each partition would cost more.

import { NO_BYTES } from '../../../base/bytes.ts';
import type { Candidates, IndexPlan, PlanRead } from '../plan.ts';
import { joined, type AccessPath } from '../planner/access-path.ts';
import { IndexCandidates, type IndexCandidatesOptions } from './index-candidates.ts';

/** Begins a position, where that of a merged read has the number of a range. */
const BY_PARTITION = 0xff;
const MIN_ROWS_OF_PARTITION = 256;

/** Reads one index. A request that orders times goes only to nodes that know the positions of both ways to read. */
export function openIndex(
  options: IndexCandidatesOptions,
  plan: IndexPlan,
  read: PlanRead,
  path: AccessPath | null,
): Candidates {
  const { request, groups, position } = read;
  const open = (part: PlanRead): IndexCandidates => new IndexCandidates(options, plan, part, path);
  if (position[0] === BY_PARTITION) return new PartitionCandidates(open, read);
  const merged = open(read);
  const mayChoose = request.kind === 'aggregate' && request.ordersTimes && groups.length > 1 && position.length === 0;
  const minRows = groups.length * (options.minRowsOfPartition ?? MIN_ROWS_OF_PARTITION);
  return mayChoose && merged.rowsLeft() >= minRows ? new PartitionCandidates(open, read) : merged;
}

/**
 * The position is BY_PARTITION, the number of a partition, and the position in that partition. All lower partitions are
 * done. So a position also holds for a replica that continues with only some of the partitions.
 */
class PartitionCandidates implements Candidates {
  readonly #open: (read: PlanRead) => IndexCandidates;
  /** One for each partition that is not done, in ascending order. */
  readonly #reads: PlanRead[];
  #current: IndexCandidates | null = null;
  #isClosed = false;

  constructor(open: (read: PlanRead) => IndexCandidates, read: PlanRead) {
    const { groups, indexes, position } = read;
    const first = position[1] ?? 0;
    this.#open = open;
    this.#reads = groups
      .map((group, i) => {
        const own = group.partition === first ? position.subarray(2) : NO_BYTES;
        return { ...read, groups: [group], indexes: [indexes[i]!], position: own };
      })
      .filter((each) => partitionOf(each) >= first)
      .sort((a, b) => partitionOf(a) - partitionOf(b));
  }

  get done(): boolean {
    return this.#reads.length === 0;
  }

  get position(): Uint8Array {
    const read = this.#reads[0]!;
    return joined([Uint8Array.of(BY_PARTITION, partitionOf(read)), (this.#current ?? read).position]);
  }

  async read(maxKeys: number): Promise<void> {
    const read = this.#reads[0]!;
    // A partition without rows never checks the time slice itself.
    if (read.slice.step()) await read.slice.turn();
    if (this.#isClosed) return;
    const current = (this.#current ??= this.#open(read));
    await current.read(maxKeys);
    if (!current.done) return;
    this.#current = null;
    this.#reads.shift();
  }

  rowsLeft(): number {
    return this.#reads.reduce((sum, read, i) => sum + ((i === 0 && this.#current) || this.#open(read)).rowsLeft(), 0);
  }

  close(): void {
    this.#isClosed = true;
    this.#current?.close();
  }
}

function partitionOf({ groups }: PlanRead): number {
  return groups[0]!.partition;
}
