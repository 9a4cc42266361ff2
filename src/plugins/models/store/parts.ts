import { createHash } from 'node:crypto';
import type { CairnClient } from '../../../client/index.ts';
import {
  damaged,
  isStoredVersion,
  PART_BYTES,
  partKey,
  partsPrefix,
  uploadKey,
  versionsPrefix,
  type StoredVersion,
} from './keys.ts';

export function sha256Of(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex');
}

/** Reads the file of a version, and checks its hash (models-are-whole). Throws `model_damaged`. */
export async function readModelFile(cairn: CairnClient, name: string, stored: StoredVersion): Promise<Uint8Array> {
  const keys = Array.from({ length: Math.ceil(stored.bytes / PART_BYTES) }, (_, i) => partKey(name, stored.upload, i));
  const entries = await Promise.all(keys.map((key) => cairn.getRaw(key)));
  const parts = entries.map((entry, i) => {
    if (entry === null) throw damaged(name, `version ${stored.version} lacks its part ${keys[i]}`);
    return entry.bytes;
  });
  const file = Buffer.concat(parts);
  const sha256 = sha256Of(file);
  if (sha256 === stored.sha256) return file;
  throw damaged(name, `expected the SHA-256 ${stored.sha256} for version ${stored.version}, found ${sha256}`);
}

/**
 * Deletes the parts that belong to no version and to no push under way. The order of the reads
 * matters: a push whose upload key is gone can't commit any more, so the versions that are read
 * afterwards show whether it has.
 */
export async function deleteOrphanParts(cairn: CairnClient, name: string): Promise<void> {
  const prefix = partsPrefix(name);
  const uploads: string[] = [];
  for await (const { key, isGroup } of cairn.list({ prefix })) if (isGroup) uploads.push(key.slice(prefix.length, -1));
  const orphans = new Set(uploads);
  const uploadsPrefix = uploadKey(name, '');
  for await (const { key } of cairn.range({ prefix: uploadsPrefix })) orphans.delete(key.slice(uploadsPrefix.length));
  for await (const { value } of cairn.range({ prefix: versionsPrefix(name) })) {
    // Any of the parts may belong to a description that somebody has damaged, and can still fix.
    if (!isStoredVersion(value)) return;
    orphans.delete(value.upload);
  }
  for (const upload of orphans) await cairn.deleteRange({ prefix: `${prefix}${upload}/` });
}
