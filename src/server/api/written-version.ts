import type { Revision } from '../../base/times.ts';
import type { KeyCalls } from '../../database/access/guarded-service.ts';
import type { Key } from '../../database/commands/key.ts';
import type { Caller } from '../../database/reads/scan.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';

/** Reads what the write with this revision has stored, even after later writes. So a retry needs no value in its record. */
export async function writtenVersion(
  service: KeyCalls,
  key: Key,
  revision: Revision,
  caller: Caller,
): Promise<StoredVersion | null> {
  const latest = await service.get(key, { at: 0, caller });
  if (latest?.revision === revision) return latest;
  const version = await service.get(key, { at: revision, caller });
  return version?.revision === revision ? version : null;
}
