// Two clusters that write to one backup target would mix their changes. So the first one creates a marker file with its
// ids, and every writer checks that file before it begins. The marker also names the key of an encrypted backup, which
// stays the same for as long as the target has files.
import { CairnError } from '../../base/errors.ts';
import { keyIdText, parseKeyId, PLAIN, type KeyId } from '../../base/key-id.ts';
import type { BackupTarget } from '../../ports/backup-target.ts';
import { quotedExcerpt, objectIn } from './format/file-reader.ts';
import { CHANGE_FILES, FULL_BACKUPS, MARKER, SETTINGS_FILES } from './format/names.ts';

const ENCRYPTION = 'aes-256-gcm';
const MAX_MARKER_BYTES = 1024;

/** The cluster that a backup belongs to. */
export interface Owner {
  readonly clusterId: string;
  /** The random id in the backup plan. */
  readonly id: string;
  /** The key of the files. Absent means PLAIN. */
  readonly keyId?: KeyId;
}

export function markerOf({ clusterId, id, keyId = PLAIN }: Owner): Uint8Array {
  // Earlier releases reject version 2 and quote the start of the marker, so `encryption` comes early.
  const format = keyId === PLAIN ? { version: 1 } : { version: 2, encryption: ENCRYPTION, key: keyIdText(keyId) };
  return Buffer.from(JSON.stringify({ ...format, clusterId, id }));
}

/** The copy of the marker with which an encrypted file begins. Null for any other file. */
export function markerAtHead(file: Uint8Array): Uint8Array | null {
  const line = file.subarray(0, Math.max(0, file.subarray(0, MAX_MARKER_BYTES).indexOf(0x0a)));
  return objectIn(line)?.['version'] === 2 ? line : null;
}

/** Creates the marker. Throws `backup_refused` if the target has the backup of another cluster. */
export async function claim(target: BackupTarget, owner: Owner): Promise<void> {
  if (!(await target.create(MARKER, markerOf(owner)))) checkOwner(target, await target.read(MARKER), owner);
}

/** Throws `backup_refused` if the target has lost its marker, and still has files under another key. */
export async function refuseOtherFiles(target: BackupTarget, owner: Owner): Promise<void> {
  if ((await target.read(MARKER)) !== null) return;
  // A backup that ran while its target was emptied may have left a file of any kind.
  for (const prefix of [SETTINGS_FILES, CHANGE_FILES, FULL_BACKUPS]) {
    const last = (await target.list(prefix)).at(-1);
    const file = last === undefined ? null : await target.read(last.name);
    if (file !== null) return checkOwner(target, markerAtHead(file) ?? markerOf({ ...owner, keyId: PLAIN }), owner);
  }
}

/**
 * Throws `backup_refused` if the running backup uses another key. Checking the marker is not enough: after the target
 * is emptied, the backup keeps writing until it next checks its lease.
 */
export function refuseOtherRun({ address }: BackupTarget, running: KeyId, wanted: KeyId): void {
  if (running === wanted) return;
  const found = `the backup to ${address} runs with --key ${keyIdText(running)}, and the encryption key of a backup target cannot change`;
  const remedy = `choose another folder or prefix for --key ${keyIdText(wanted)}, or stop the backup and empty the target`;
  throw new CairnError('backup_refused', `${found}; ${remedy}`);
}

/** Throws `backup_refused` if the marker names another cluster or key, and `unavailable` if the marker is missing. */
export function checkOwner(target: BackupTarget, marker: Uint8Array | null, expected: Owner): void {
  const { clusterId, id, keyId = PLAIN } = expected;
  // A node whose mount is missing must not begin a backup on its own disk.
  if (marker === null) {
    const advice = 'mount the backup target again, or begin a new backup there with `cairn backup start`';
    throw new CairnError('unavailable', `${target.address}: the marker file ${MARKER} is missing; ${advice}`);
  }
  const owner = ownerIn(marker);
  if (owner.id === id && owner.clusterId === clusterId) return checkKey(target, owner.keyId ?? PLAIN, keyId);
  const whose = owner.clusterId === clusterId ? 'another cluster with the same nodes' : `cluster ${owner.clusterId}`;
  const text = `${target.address} has the backup of ${whose}; choose another folder or prefix`;
  throw new CairnError('backup_refused', text);
}

function checkKey({ address }: BackupTarget, found: KeyId, wanted: KeyId): void {
  if (found === wanted) return;
  const kind = found === PLAIN ? 'an unencrypted backup' : `a backup encrypted with key ${keyIdText(found)}`;
  const remedy = `continue with --key ${keyIdText(found)}, or choose another folder or prefix for --key ${keyIdText(wanted)}`;
  throw new CairnError(
    'backup_refused',
    `${address} has ${kind}, and the encryption key of a backup target cannot change; ${remedy}`,
  );
}

/** Reads the owner from the target's marker. Throws `configuration` if the marker is missing. */
export async function ownerOf(target: BackupTarget): Promise<Owner> {
  const marker = await target.read(MARKER);
  if (marker === null) throw new CairnError('configuration', `${target.address} has no backup: no file ${MARKER}`);
  return ownerIn(marker);
}

/** Parses a marker, which may lack `id` (FORMAT.md). Throws `backup_refused` for anything else. */
export function ownerIn(marker: Uint8Array): Owner {
  const { version, clusterId, id = '', feed, encryption, key } = objectIn(marker) ?? {};
  if (typeof clusterId === 'string' && typeof id === 'string') {
    if (version === 1) return { clusterId, id };
    const keyId = version === 2 && encryption === ENCRYPTION && typeof key === 'string' ? parseKeyId(key) : null;
    if (keyId !== null && keyId !== PLAIN) return { clusterId, id, keyId };
  }
  if (feed !== undefined)
    throw new CairnError(
      'backup_refused',
      `${MARKER}: this target contains the files of a feed, not a backup; choose another folder or prefix`,
    );
  const expected = 'the id of a cluster, and version 1 or version 2 with a key';
  throw new CairnError(
    'backup_refused',
    `${MARKER} is damaged or from a newer release: expected ${expected}, found ${quotedExcerpt(marker)}`,
  );
}
