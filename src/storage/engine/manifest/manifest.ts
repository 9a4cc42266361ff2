import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { PLAIN } from '../../../base/key-id.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { keyIdOfEnvelope } from '../../../encoding/codec/cipher.ts';
import { decodeEdit, encodeEdit } from '../../lsm/version/edit-codec.ts';
import { applyEdit, EMPTY_VERSION, snapshotEdit, type Version } from '../../lsm/version/version.ts';
import type { VersionEdit } from '../../lsm/version/version-edit.ts';
import { DiskError, isOutOfSpace, type Disk, type DiskFile } from '../../../ports/disk.ts';
import { isDamage, readFile, writeFully, writeNewFile } from '../../../ports/file-io.ts';
import { isTransient } from '../retry.ts';
import {
  CURRENT_NAME,
  CURRENT_TEMPORARY_NAME,
  decodeCurrent,
  decodeRecord,
  decodeSlot,
  decryptEdit,
  encodeCurrent,
  encodeRecord,
  encodeSlot,
  manifestName,
  parseManifestName,
  recordBytes,
  RECORDS_START,
  SLOT_STRIDE_BYTES,
  type CommitSlot,
  type RecordEncryption,
} from './format.ts';
import { ManifestKeys } from './manifest-keys.ts';

/**
 * A manifest above this size is rewritten as one record when it has grown fourfold since its last
 * rewrite or the start.
 */
const REWRITE_BYTES = 4 * 1024 * 1024;

/** The file that takes the edits. All its records are under one key. */
interface OpenFile {
  readonly number: number;
  readonly file: DiskFile;
  readonly encryption: RecordEncryption | null;
  /** The newest slot. */
  slot: CommitSlot;
}

/**
 * The durable edits of the tree: they lead to the version that a start after a crash finds.
 * `append` is the commit point of every change. Only one call of it may run at a time
 * (version-set.ts). Format: FORMAT.md.
 */
export class Manifest {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #keys: ManifestKeys;
  #open: OpenFile;
  #rewriteAt: number;
  #oldKeyBytes: number;

  private constructor(disk: Disk, directory: string, keys: ManifestKeys, open: OpenFile) {
    this.#disk = disk;
    this.#directory = directory;
    this.#keys = keys;
    this.#open = open;
    this.#rewriteAt = Math.max(REWRITE_BYTES, 4 * open.slot.durableEnd);
    const isOfFirstKey = (open.encryption?.cipher.keyId ?? PLAIN) === keys.writingId;
    this.#oldKeyBytes = isOfFirstKey || bugPlanted('rotation-manifest-kept') ? 0 : open.slot.durableEnd;
  }

  /**
   * Opens the directory's manifest, or creates one in an empty directory. A manifest that does not use the current
   * encryption key is rewritten. On a full disk it stays in use, and each `append` tries again.
   */
  static async open(
    disk: Disk,
    directory: string,
    keys = new ManifestKeys(),
  ): Promise<{ manifest: Manifest; version: Version }> {
    const names = await disk.list(directory);
    if (!names.includes(CURRENT_NAME)) {
      await refuseTraces(disk, directory, names);
      const version = EMPTY_VERSION;
      const created = await createManifest(disk, directory, 1, version, keys);
      await pointCurrentTo(disk, directory, 1);
      return { manifest: new Manifest(disk, directory, keys, created), version };
    }
    const number = await readCurrent(disk, directory);
    // The rename of CURRENT may not be durable, if its process was killed.
    await disk.syncDirectory(directory);
    await removeOthers(disk, directory, names, number);
    const {
      version,
      slot: found,
      end,
      unconfirmed,
      hasTornTail,
      encryption,
    } = await replay(disk, directory, number, keys);
    const file = await disk.open(`${directory}/${manifestName(number)}`, 'write');
    const slot = { ...found, sequence: found.sequence + 1, durableEnd: end };
    const manifest = new Manifest(disk, directory, keys, { number, file, encryption, slot });
    try {
      if (hasTornTail) await file.truncate(end);
      // Edits after the slot's durable end may exist only in the page cache, if the process was killed or a sync
      // failed. Another sync would prove nothing, so they are rewritten before anything relies on them. This matters
      // most for the removal of orphaned tables.
      await writeFully(file, unconfirmed, found.durableEnd);
      await file.sync();
      await writeFully(file, encodeSlot(number, slot), (slot.sequence % 2) * SLOT_STRIDE_BYTES);
      await file.sync();
      if (manifest.#oldKeyBytes > 0) await manifest.#tryRewrite(version);
    } catch (error) {
      await manifest.close();
      throw error;
    }
    return { manifest, version };
  }

  get sizeBytes(): number {
    return this.#open.slot.durableEnd;
  }

  /** The size of a manifest that uses an old key. 0 once it is removed, even if the removal is not durable yet. */
  get oldKeyBytes(): number {
    return this.#oldKeyBytes;
  }

  /**
   * Makes `edit` durable. `after` is the resulting version. If this rejects, the edit may or may not survive a crash,
   * and the next append overwrites it.
   */
  async append(edit: VersionEdit, after: Version): Promise<void> {
    const bytes = encodeEdit(edit);
    // The edit may be empty: two callers may have asked for the same change.
    if (bytes.length > 0) {
      const open = this.#open;
      const { number, file, encryption, slot: last } = open;
      const record = encodeRecord(number, last.durableEnd, bytes, encryption);
      await writeFully(file, record, last.durableEnd);
      await file.sync();
      const slot = { ...last, sequence: last.sequence + 1, durableEnd: last.durableEnd + record.length };
      await writeFully(file, encodeSlot(number, slot), (slot.sequence % 2) * SLOT_STRIDE_BYTES);
      await file.sync();
      open.slot = slot;
    }
    if (this.sizeBytes > this.#rewriteAt || this.#oldKeyBytes > 0) await this.#tryRewrite(after);
  }

  /** Keeps this many zeros after the records, so that edits need no free space. Must not run during an append. */
  async preallocate(bytes: number): Promise<void> {
    const { file, slot } = this.#open;
    const size = await file.size();
    if (size >= slot.durableEnd + bytes) return;
    await writeFully(file, new Uint8Array(slot.durableEnd + bytes - size), size);
    await file.sync();
  }

  /** Whether CURRENT exists, and nobody has deleted or replaced the open file. A concurrent rewrite makes this true. */
  async isInPlace(): Promise<boolean> {
    const { file } = this.#open;
    const isThere = (await file.isInPlace()) && (await this.#disk.exists(`${this.#directory}/${CURRENT_NAME}`));
    return isThere || file !== this.#open.file;
  }

  /**
   * Reads CURRENT and the manifest by their names, as a start would. Returns null if they are intact. During an append,
   * it may report damage where there is none.
   */
  async findDamage(): Promise<Error | null> {
    const { number, slot } = this.#open;
    const path = `${this.#directory}/${manifestName(number)}`;
    try {
      const named = await readCurrent(this.#disk, this.#directory);
      if (named !== number) {
        return new CorruptionError(`${this.#directory}/${CURRENT_NAME}`, manifestName(number), manifestName(named));
      }
      verifyFile(await readFile(this.#disk, path), number, slot, path);
      return (await this.isInPlace()) ? null : new CorruptionError(path, 'the file that the node writes', 'a copy');
    } catch (error) {
      if (!isDamage(error)) throw error;
      return error;
    }
  }

  /** Replaces the manifest and CURRENT by new files with this version. Must not run during an append. */
  async repair(version: Version): Promise<void> {
    const number = this.#open.number;
    await this.#tryRewrite(version);
    if (this.#open.number === number) throw new CairnError('unavailable', 'no disk space or file descriptor is free');
  }

  async close(): Promise<void> {
    await this.#open.file.close();
  }

  /**
   * All edits are durable already. So when a rewrite finds no space or no file descriptor, it is
   * tried again later.
   */
  async #tryRewrite(version: Version): Promise<void> {
    try {
      await this.#rewrite(version);
    } catch (error) {
      if (!isOutOfSpace(error) && !isTransient(error)) throw error;
      this.#rewriteAt = Math.max(REWRITE_BYTES, this.sizeBytes * 2);
      // Remove the partial manifest, whose space the log may need at startup. On failure, the next attempt retries.
      await this.#removeOthers().catch(() => undefined);
    }
  }

  async #rewrite(version: Version): Promise<void> {
    const old = this.#open;
    await this.#removeOthers();
    const next = await createManifest(this.#disk, this.#directory, old.number + 1, version, this.#keys);
    try {
      await pointCurrentTo(this.#disk, this.#directory, next.number);
    } catch (error) {
      await next.file.close();
      throw error;
    }
    this.#open = next;
    this.#rewriteAt = Math.max(REWRITE_BYTES, 4 * next.slot.durableEnd);
    await old.file.close();
    await this.#disk.remove(`${this.#directory}/${manifestName(old.number)}`).catch((error: unknown) => {
      if (!(error instanceof DiskError) || error.code !== 'ENOENT') throw error;
    });
    this.#oldKeyBytes = 0;
  }

  async #removeOthers(): Promise<void> {
    await removeOthers(this.#disk, this.#directory, await this.#disk.list(this.#directory), this.#open.number);
  }
}

/** Removes what an interrupted rewrite has left: the old manifest, or a new one that CURRENT does not name yet. */
async function removeOthers(disk: Disk, directory: string, names: readonly string[], number: number): Promise<void> {
  for (const name of names) {
    const other = parseManifestName(name);
    if ((other !== null && other !== number) || name === CURRENT_TEMPORARY_NAME) {
      await disk.remove(`${directory}/${name}`);
    }
  }
}

interface Replayed {
  /** The version after all records. */
  readonly version: Version;
  /** The newest slot. */
  readonly slot: CommitSlot;
  /** Where the records end. */
  readonly end: number;
  /** The records between the slot's durable end and `end`. */
  readonly unconfirmed: Uint8Array;
  /** Something other than preallocated zeros follows the records. */
  readonly hasTornTail: boolean;
  readonly encryption: RecordEncryption | null;
}

/** Returns the content of the manifest, and its newest valid slot. */
async function readManifest(
  disk: Disk,
  path: string,
  number: number,
): Promise<{ bytes: Uint8Array; newest: CommitSlot }> {
  if (!(await disk.exists(path))) throw new CorruptionError(path, 'the manifest that CURRENT names', 'no such file');
  const bytes = await readFile(disk, path);
  const slots = [decodeSlot(bytes, 0, number, path), decodeSlot(bytes, SLOT_STRIDE_BYTES, number, path)].filter(
    (slot) => slot !== null,
  );
  const newest = slots.sort((a, b) => b.sequence - a.sequence)[0];
  if (newest === undefined) throw new CorruptionError(path, 'a valid commit slot at offset 0 or 4096', 'no valid one');
  if (newest.durableEnd > bytes.length) {
    throw new CorruptionError(path, `${newest.durableEnd} acknowledged bytes`, `${bytes.length}`);
  }
  return { bytes, newest };
}

async function replay(disk: Disk, directory: string, number: number, keys: ManifestKeys): Promise<Replayed> {
  const path = `${directory}/${manifestName(number)}`;
  const { bytes, newest } = await readManifest(disk, path, number);
  let version = EMPTY_VERSION;
  let at = RECORDS_START;
  let encryption: RecordEncryption | null = null;
  for (;;) {
    const body = decodeRecord(bytes, at, number);
    if (body === null) break;
    const where = `${path} offset ${at}`;
    // The first record names the key of the file.
    if (newest.isEncrypted) encryption ??= keys.forKey(number, keyIdOfEnvelope(body, where));
    const edit = encryption === null ? body : decryptEdit(number, at, body, encryption.cipher, where);
    version = applyRead(version, decodeEdit(edit, where), where);
    at += recordBytes(body.length);
  }
  if (at < newest.durableEnd) {
    throw new CorruptionError(`${path} offset ${at}`, 'a valid record before the durable end', 'a damaged record');
  }
  const hasTornTail = bytes.subarray(at).some((byte) => byte !== 0);
  return {
    version,
    slot: newest,
    end: at,
    unconfirmed: bytes.subarray(newest.durableEnd, at),
    hasTornTail,
    encryption,
  };
}

/** Throws CorruptionError unless the file has both slots, and all records up to the `newest` slot. */
function verifyFile(bytes: Uint8Array, number: number, newest: CommitSlot, path: string): void {
  for (let sequence = Math.max(0, newest.sequence - 1); sequence <= newest.sequence; sequence++) {
    const offset = (sequence % 2) * SLOT_STRIDE_BYTES;
    if (decodeSlot(bytes, offset, number, path)?.sequence !== sequence) {
      throw new CorruptionError(`${path} offset ${offset}`, `commit slot ${sequence}`, 'a damaged or older slot');
    }
  }
  verifyRecords(bytes, number, newest, path);
}

function verifyRecords(bytes: Uint8Array, number: number, newest: CommitSlot, path: string): void {
  for (let at = RECORDS_START; at < newest.durableEnd;) {
    const body = decodeRecord(bytes, at, number);
    if (body === null) throw new CorruptionError(`${path} offset ${at}`, 'a valid record', 'a damaged record');
    at += recordBytes(body.length);
  }
}

function applyRead(version: Version, edit: VersionEdit, where: string): Version {
  try {
    return applyEdit(version, edit);
  } catch (error) {
    throw new CorruptionError(
      where,
      'an edit that is consistent with the earlier edits',
      error instanceof Error ? error.message : '?',
    );
  }
}

/**
 * Without CURRENT the directory must be new, or its first start must have ended before it held
 * data. CorruptionError otherwise.
 */
async function refuseTraces(disk: Disk, directory: string, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const number = parseManifestName(name);
    if (number === null) continue;
    if (number === 1 && !(await holdsEdits(disk, directory))) await disk.remove(`${directory}/${name}`);
    else
      throw new CorruptionError(
        `${directory}/${CURRENT_NAME}`,
        'the name of a manifest',
        `no such file, although ${name} exists`,
      );
  }
  if (names.includes(CURRENT_TEMPORARY_NAME)) await disk.remove(`${directory}/${CURRENT_TEMPORARY_NAME}`);
}

async function holdsEdits(disk: Disk, directory: string): Promise<boolean> {
  const bytes = await readFile(disk, `${directory}/${manifestName(1)}`);
  const first = decodeRecord(bytes, RECORDS_START, 1);
  return first !== null && decodeRecord(bytes, RECORDS_START + recordBytes(first.length), 1) !== null;
}

async function createManifest(
  disk: Disk,
  directory: string,
  number: number,
  version: Version,
  keys: ManifestKeys,
): Promise<OpenFile> {
  const encryption = keys.writingId === PLAIN ? null : keys.forKey(number, keys.writingId);
  const file = await disk.open(`${directory}/${manifestName(number)}`, 'create');
  try {
    const record = encodeRecord(number, RECORDS_START, encodeEdit(snapshotEdit(version)), encryption);
    const slot = { sequence: 0, durableEnd: RECORDS_START + record.length, isEncrypted: encryption !== null };
    await writeFully(file, record, RECORDS_START);
    await writeFully(file, encodeSlot(number, slot), 0);
    await file.sync();
    await disk.syncDirectory(directory);
    return { number, file, encryption, slot };
  } catch (error) {
    await file.close();
    throw error;
  }
}

async function pointCurrentTo(disk: Disk, directory: string, number: number): Promise<void> {
  const temporary = `${directory}/${CURRENT_TEMPORARY_NAME}`;
  if (await disk.exists(temporary)) await disk.remove(temporary);
  await writeNewFile(disk, temporary, encodeCurrent(number));
  await disk.rename(temporary, `${directory}/${CURRENT_NAME}`);
  try {
    await disk.syncDirectory(directory);
  } catch (cause) {
    // From here on a crash may leave the old name or the new one, so neither manifest may be
    // written to. The new error code keeps callers from treating this as a full disk.
    throw new CairnError(
      'disk_error',
      `${directory}: could not sync the new manifest (the list of table files) to disk; check the disk, ` +
        'and restart the node',
      {
        cause,
      },
    );
  }
}

/** Returns the number of the active manifest. */
export async function readCurrent(disk: Disk, directory: string): Promise<number> {
  const path = `${directory}/${CURRENT_NAME}`;
  return decodeCurrent(await readFile(disk, path), path);
}

/** Returns the version that `Manifest.open` would find in this manifest, and changes no file. */
export async function loadVersion(disk: Disk, directory: string, number: number, keys: ManifestKeys): Promise<Version> {
  return (await replay(disk, directory, number, keys)).version;
}

/** Rejects if a checksum of CURRENT or the manifest would fail a start. Needs no encryption key, and changes no file. */
export async function verifyManifest(disk: Disk, directory: string): Promise<void> {
  const number = await readCurrent(disk, directory);
  const path = `${directory}/${manifestName(number)}`;
  const { bytes, newest } = await readManifest(disk, path, number);
  verifyRecords(bytes, number, newest, path);
}
