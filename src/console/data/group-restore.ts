import { clusterNow } from '../api/instants.js';
import { readKey, readRange } from '../api/keys.js';
import { requestJson } from '../api/request.js';

/** A key of a group that differs from its past state. Revision 0 means that the key is or was absent. */
export interface Difference {
  readonly key: string;
  readonly before: number;
  readonly current: number;
}

/** A transaction has at most this many operations. */
export const MAX_RESTORED = 1_000;
const PAGE_KEYS = 10_000;
const CONCURRENT_READS = 6;

/** The keys that were written, deleted or created after `at`. */
export async function differencesSince(prefix: string, at: number, signal: AbortSignal): Promise<Difference[]> {
  const [then, now] = await Promise.all([revisions(prefix, at, signal), revisions(prefix, undefined, signal)]);
  const keys = new Set([...then.keys(), ...now.keys()]);
  return [...keys].flatMap((key) => {
    const difference = { key, before: then.get(key) ?? 0, current: now.get(key) ?? 0 };
    return difference.before === difference.current ? [] : [difference];
  });
}

async function revisions(prefix: string, at: number | undefined, signal: AbortSignal): Promise<Map<string, number>> {
  const found = new Map<string, number>();
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await readRange(
      { prefix, at, keysOnly: true, limit: PAGE_KEYS, ...(cursor === undefined ? {} : { cursor }) },
      signal,
    );
    for (const { key, revision } of page.items) found.set(key, revision);
    cursor = page.cursor;
  }
  return found;
}

/**
 * Makes all keys what they were, in one transaction. If one of them changes meanwhile, nothing is
 * written. Returns the keys that were left out: a transaction can't write raw bytes, and a value
 * whose expiry has passed would be gone at once.
 */
export async function restoreGroup(differences: readonly Difference[], at: number): Promise<string[]> {
  const leftOut: string[] = [];
  const compare: string[] = [];
  const success: string[] = [];
  const waiting = [...differences];
  const restoreNext = async (): Promise<void> => {
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
      const name = JSON.stringify(next.key);
      const stored = next.before === 0 ? null : await readKey(next.key, at);
      const ttl = stored === null || stored.expiresAtMs === null ? null : (stored.expiresAtMs - clusterNow()) / 1000;
      if (stored !== null && (stored.contentType !== '' || (ttl !== null && ttl <= 0))) {
        leftOut.push(next.key);
        continue;
      }
      compare.push(`{"key":${name},"revision":${next.current}}`);
      if (stored === null) success.push(`{"op":"delete","key":${name}}`);
      else success.push(`{"op":"put","key":${name},"value":${stored.text}${ttl === null ? '' : `,"ttl":${ttl}`}}`);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_READS }, restoreNext));
  if (success.length === 0) return leftOut;
  const body = `{"compare":[${compare.join()}],"success":[${success.join()}]}`;
  const answer = await requestJson<{ succeeded: boolean }>('POST', '/api/v1/kv/txn', { body });
  if (!answer.succeeded)
    throw new Error('One of the keys has changed meanwhile, so nothing was written. Close this and look again.');
  return leftOut;
}
