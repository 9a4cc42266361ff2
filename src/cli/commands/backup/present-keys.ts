import type { PresentKey } from '../../../backup/restore/differences.js';
import type { KeySpan } from '../../../backup/restore/past-state.js';
import { successorOfPrefix } from '../../../base/key-ranges.js';
import type { CairnClient, CountOptions } from '../../../client/index.js';
import { keyAfter } from '../../../reads/user-keys.js';

const KEYS_AT_ONCE = 10_000;

function rangeOf({ start, end }: KeySpan): Pick<CountOptions, 'startKey' | 'endKey'> {
  return { ...(start.length === 0 ? {} : { startKey: start }), ...(end === null ? {} : { endKey: end }) };
}

/**
 * The keys of a cluster in their order. Each page has its own read timestamp, as a restore may take longer
 * than nodes keep old versions.
 */
export async function* presentKeys(
  client: Pick<CairnClient, 'rangeKeys'>,
  span: KeySpan,
): AsyncGenerator<PresentKey, void, undefined> {
  let { start } = span;
  for (;;) {
    const keys: PresentKey[] = [];
    const part = client.rangeKeys({ ...rangeOf({ start, end: span.end }), limit: KEYS_AT_ONCE });
    for await (const key of part) keys.push(key);
    yield* keys;
    if (keys.length < KEYS_AT_ONCE) return;
    start = keyAfter(keys.at(-1)!.keyBytes);
  }
}

/** Everything that is written from now on has a higher revision. `key`: one that may be read. */
export async function revisionNow(client: CairnClient, key: Uint8Array): Promise<number> {
  const { revision } = await client.count({ startKey: key, endKey: Buffer.from([...key, 0]) });
  return revision;
}

export function spanOf(prefix = ''): KeySpan {
  const start = Buffer.from(prefix);
  return { start, end: successorOfPrefix(start) };
}
