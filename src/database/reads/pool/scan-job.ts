import { copyBytes, NO_BYTES } from '../../../base/bytes.ts';
import { SyncBlockSource } from '../../../storage/engine/jobs/sync-block-source.ts';
import { attachSharedScan, type SharedScan } from '../../../storage/engine/shared-scan.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import { reducerOf, type Reducer, type Reduction, type Summary } from './reductions.ts';

export interface ReduceScanInput {
  readonly scan: SharedScan;
  readonly reduction: Reduction;
  /** Shared memory for the bytes of the summaries. */
  readonly output: Uint8Array;
}

export interface ReduceScanOutput {
  readonly summaries: readonly Summary[];
  /** The first key that did not fit into the output; null if the whole morsel did. */
  readonly left: Uint8Array | null;
}

/** What a worker does for a long scan. */
export type ScanJobs = { reduceScan: { input: ReduceScanInput; output: ReduceScanOutput } };

/** Most morsels are smaller. Jobs run one after the other, so a thread needs only one such buffer. */
const READ_AHEAD_BYTES = 6 << 20;
let room: Uint8Array | null = null;

export function reduceScan(disk: SyncDisk, { scan, reduction, output }: ReduceScanInput): ReduceScanOutput {
  return reduceMorsel(disk, scan, reducerOf(reduction, output, scan.clockSteps));
}

export function reduceMorsel(disk: SyncDisk, scan: SharedScan, reducer: Reducer, readsAhead = true): ReduceScanOutput {
  const ahead = readsAhead ? (room ??= new Uint8Array(READ_AHEAD_BYTES)) : NO_BYTES;
  using source = new SyncBlockSource(disk, scan.keys, ahead, reducer.isKeysOnly !== true);
  const open = attachSharedScan(source, scan);
  const { spaces } = scan.range;
  let left: Uint8Array | null = null;
  for (const merged of reducer.needsOrder ? [spaces] : spaces.map((space) => [space])) {
    const cursor = open(merged);
    cursor.seekToFirst();
    reducer.take(cursor);
    if (cursor.valid && reducer.needsOrder) left = copyBytes(cursor.key, cursor.keyStart, cursor.keyLength);
  }
  return { summaries: reducer.finish(), left };
}
