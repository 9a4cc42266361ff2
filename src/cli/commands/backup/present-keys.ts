import type { PresentKey } from '../../../streams/backup/restore/differences.ts';
import type { KeyRange } from '../../../base/key-ranges.ts';
import type { CairnClient } from '../../../client/index.ts';
import { keyAfter } from '../../../database/reads/user-keys.ts';

const KEYS_AT_ONCE = 10_000;

/**
 * The keys of a cluster in their order. Each page has its own read timestamp, as a restore may take
 * longer than nodes keep old versions.
 */
export async function* presentKeys(
  client: Pick<CairnClient, 'rangeKeys'>,
  { startKey, endKey }: KeyRange,
): AsyncGenerator<PresentKey, void, undefined> {
  for (;;) {
    const keys: PresentKey[] = [];
    const range = { ...(startKey.length > 0 && { startKey }), ...(endKey !== null && { endKey }) };
    for await (const key of client.rangeKeys({ ...range, limit: KEYS_AT_ONCE })) keys.push(key);
    yield* keys;
    if (keys.length < KEYS_AT_ONCE) return;
    startKey = keyAfter(keys.at(-1)!.keyBytes);
  }
}

/** Returns a revision below those of all future writes. `key` is any key that the user may read. */
export async function revisionNow(client: CairnClient, key: Uint8Array): Promise<number> {
  const { revision } = await client.count({ startKey: key, endKey: Buffer.from([...key, 0]) });
  return revision;
}
