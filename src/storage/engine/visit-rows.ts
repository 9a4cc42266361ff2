import type { Clock } from '../../ports/clock.ts';
import { Slice } from '../../ports/slice.ts';
import type { Cursor } from '../lsm/cursor.ts';

/** The views are valid only during the call. Returns false to end the scan. */
type RowVisitor = (key: Uint8Array, record: Uint8Array) => boolean;

/** Visits the rows of a new cursor in order and in time slices, and closes the cursor. */
export async function visitRows(cursor: Cursor, clock: Clock, visit: RowVisitor): Promise<void> {
  const slice = new Slice(clock);
  try {
    for (let isFirst = true; ; isFirst = false) {
      while (!(isFirst ? cursor.seekToFirst() : cursor.next())) {
        await cursor.load();
        if (slice.isOver) await slice.turn();
      }
      if (!cursor.valid) return;
      const key = cursor.key.subarray(cursor.keyStart, cursor.keyStart + cursor.keyLength);
      const record = cursor.value.subarray(cursor.valueStart, cursor.valueStart + cursor.valueLength);
      if (!visit(key, record)) return;
      if (slice.step()) await slice.turn();
    }
  } finally {
    cursor.close();
  }
}
