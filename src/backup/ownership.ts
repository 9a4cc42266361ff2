// Two clusters that write to one backup target would mix their histories. So the first one creates
// a marker file with its ids, and every writer checks that file before it begins.
import { CairnError } from '../base/errors.js';
import type { BackupTarget } from '../ports/backup-target.js';
import { excerpt, objectIn } from './format/file-reader.js';
import { MARKER } from './format/names.js';

/** The cluster that a backup belongs to. */
export interface Owner {
  readonly clusterId: string;
  /** The random id in the backup plan. */
  readonly id: string;
}

/** Creates the marker. Throws `backup_refused` if the target has the backup of another cluster. */
export async function claim(target: BackupTarget, { clusterId, id }: Owner): Promise<void> {
  const marker = Buffer.from(JSON.stringify({ version: 1, clusterId, id }));
  if (!(await target.create(MARKER, marker))) checkOwner(target, await target.read(MARKER), { clusterId, id });
}

/** Throws `backup_refused` for the marker of another cluster, and `unavailable` for none. */
export function checkOwner(target: BackupTarget, marker: Uint8Array | null, { clusterId, id }: Owner): void {
  // A node whose mount is missing must not begin a backup on its own disk.
  if (marker === null) {
    const advice = 'mount the backup target again, or begin a new backup there with `cairn backup start`';
    throw new CairnError('unavailable', `${target.address}: expected ${MARKER}, found none; ${advice}`);
  }
  const owner = ownerIn(marker);
  if (owner.id === id && owner.clusterId === clusterId) return;
  const whose = owner.clusterId === clusterId ? 'another cluster with the same nodes' : `cluster ${owner.clusterId}`;
  const text = `${target.address} has the backup of ${whose}; choose another folder or prefix`;
  throw new CairnError('backup_refused', text);
}

/** The id of the cluster whose backup is in the target. Throws `configuration` if there is none. */
export async function clusterOf(target: BackupTarget): Promise<string> {
  const marker = await target.read(MARKER);
  if (marker === null) throw new CairnError('configuration', `${target.address} has no backup: no file ${MARKER}`);
  return ownerIn(marker).clusterId;
}

/** Parses a marker, which may lack `id` (FORMAT.md). Throws `backup_refused` for anything else. */
export function ownerIn(marker: Uint8Array): Owner {
  const { version, clusterId, id = '', feed } = objectIn(marker) ?? {};
  if (version === 1 && typeof clusterId === 'string' && typeof id === 'string') return { clusterId, id };
  if (feed !== undefined)
    throw new CairnError(
      'backup_refused',
      `${MARKER}: expected a backup, found the files of a feed; choose another folder or prefix`,
    );
  const expected = 'version 1 and the id of a cluster';
  throw new CairnError('backup_refused', `${MARKER}: expected ${expected}, found ${excerpt(marker)}`);
}
