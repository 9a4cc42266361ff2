// A file is larger than a transaction may be, and yet a version must appear whole or not at all
// (models-are-whole). So a push writes its parts under an id of its own, where nobody looks, and
// then one transaction makes the version. An upload key with a ttl protects the parts until then.
// The parts of a push that has died are deleted by a later change of the model.

import { randomUUID } from 'node:crypto';
import type { CairnClient } from '../../../client/index.ts';
import type { VersionJson } from '../model-json.ts';
import { Refusal } from '../refusal.ts';
import {
  currentKey,
  currentOf,
  PART_BYTES,
  partKey,
  uploadKey,
  versionKey,
  versionsPrefix,
  type Current,
  type StoredVersion,
} from './keys.ts';
import { sha256Of } from './parts.ts';

/** One transaction deletes all versions and `current`, and it may have 1,000 operations. */
export const MAX_VERSIONS = 999;
const UPLOAD_TTL_SECONDS = 600;

/**
 * Stores a file as the next version, and makes that current. After an error its parts are orphans.
 * `inspect` runs after the first write, so that only a caller who may change the model gets a file
 * into the runtime, where it can take much time and memory.
 */
export async function writeModelVersion(
  cairn: CairnClient,
  name: string,
  file: Uint8Array,
  inspect: () => Promise<Pick<VersionJson, 'inputs' | 'outputs'>>,
  signal: AbortSignal,
): Promise<StoredVersion> {
  const upload = randomUUID();
  const lease = uploadKey(name, upload);
  await cairn.put(lease, { bytes: file.length }, { ttlSeconds: UPLOAD_TTL_SECONDS });
  try {
    const signature = await inspect();
    for (let part = 0; part * PART_BYTES < file.length; part++) {
      const bytes = file.subarray(part * PART_BYTES, (part + 1) * PART_BYTES);
      await cairn.putRaw(partKey(name, upload, part), bytes);
      signal.throwIfAborted();
    }
    const createdAt = new Date().toISOString();
    return await commit(cairn, name, { upload, sha256: sha256Of(file), bytes: file.length, createdAt, ...signature });
  } catch (error) {
    // If this fails too, the key expires.
    await cairn.delete(lease).catch(() => {});
    throw error;
  }
}

function commit(cairn: CairnClient, name: string, rest: Omit<StoredVersion, 'version'>): Promise<StoredVersion> {
  return cairn.transaction(async (tx) => {
    const [current, lease] = await tx.getMany([currentKey(name), uploadKey(name, rest.upload)]);
    if (!lease) {
      throw new Refusal(
        'push_expired',
        `the upload of the model did not finish within ${UPLOAD_TTL_SECONDS} seconds. Push again`,
      );
    }
    // Another push changes `current`, so the count holds until the commit.
    const { count } = await cairn.count({ prefix: versionsPrefix(name) });
    if (count >= MAX_VERSIONS) {
      throw new Refusal(
        'too_many_versions',
        `the model "${name}" has ${MAX_VERSIONS} versions, which is the limit. Delete one first`,
      );
    }
    let version = current ? currentOf(name, current.value).latest + 1 : 1;
    // Versions outlive `current` if a user deletes that key, and they never change.
    while ((await tx.get(versionKey(name, version))) !== null) version++;
    const stored = { version, ...rest };
    tx.put(versionKey(name, version), stored);
    tx.put(currentKey(name), { version, latest: version } satisfies Current);
    tx.delete(uploadKey(name, rest.upload));
    return stored;
  });
}
