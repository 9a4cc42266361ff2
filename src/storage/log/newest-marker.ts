// A log without its newest segment looks like a log that has ended earlier. So an empty file, the *marker*, has the
// number of the newest segment in its name. A marker that lags or is missing proves nothing, and does no harm.

import { DiskError, type SyncDisk } from '../../ports/disk.ts';
import { markerPath } from './file-names.ts';

/** Call it only when the name of segment `to` is durable. A failure must not keep the log from being written. */
export function moveMarker(disk: SyncDisk, directory: string, from: number, to: number): void {
  const [before, after] = [markerPath(directory, from), markerPath(directory, to)];
  try {
    if (!disk.exists(before)) disk.open(after, 'create').close();
    else if (from !== to) disk.rename(before, after);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
  }
}
