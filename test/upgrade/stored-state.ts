import { createHash } from 'node:crypto';
import type { CairnClient, RawEntry } from '../../src/client/index.ts';

/** All that a reader learns of a key, as JSON can hold it. */
export interface Stored {
  /** Its bytes as Latin-1, or the hash of a long one. */
  readonly value: string;
  readonly contentType: string;
  readonly revision: number;
  readonly expiresAt: string | null;
}

/** By the bytes of the key, as Latin-1. */
export type State = Readonly<Record<string, Stored>>;

/** All keys that tests write after the old data have this in them. */
export const LATER = 'later:';

export function storedOf({ bytes, contentType, revision, expiresAt }: RawEntry): Stored {
  const value = bytes.length > 200 ? createHash('sha256').update(bytes).digest('hex') : latin1(bytes);
  return { value, contentType, revision, expiresAt: expiresAt?.toISOString() ?? null };
}

/** Without what was written LATER. */
export async function readState(client: CairnClient, options: { consistency?: 'stale' } = {}): Promise<State> {
  const state: Record<string, Stored> = {};
  for await (const item of client.rangeRaw({ pageItems: 100, ...options })) {
    const key = latin1(item.keyBytes);
    if (!key.includes(LATER)) state[key] = storedOf(item);
  }
  return state;
}

/** The same keys, each read by itself: that takes another way through the tables than a range. */
export async function readEach(client: CairnClient, keys: readonly string[]): Promise<State> {
  const entries = await Promise.all(keys.map((key) => client.getRaw(Buffer.from(key, 'latin1'))));
  return Object.fromEntries(entries.flatMap((entry, i) => (entry === null ? [] : [[keys[i]!, storedOf(entry)]])));
}

export function newestRevision(state: State): number {
  return Math.max(...Object.values(state).map(({ revision }) => revision));
}

function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}
