import { compareBytes } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';

/** What the tree knows about a table without opening its file. */
export interface TableFile {
  /** Never reused, so caches may use it as a name. */
  readonly fileNumber: number;
  readonly sizeBytes: number;
  readonly entryCount: number;
  /** First and last row key, both inclusive. */
  readonly smallestRow: Uint8Array;
  readonly largestRow: Uint8Array;
  readonly smallestRevision: Revision;
  readonly largestRevision: Revision;
}

export function tablesOverlap(a: TableFile, b: TableFile): boolean {
  return compareBytes(a.smallestRow, b.largestRow) <= 0 && compareBytes(b.smallestRow, a.largestRow) <= 0;
}

export function totalBytes(tables: readonly TableFile[]): number {
  let sum = 0;
  for (const table of tables) sum += table.sizeBytes;
  return sum;
}
