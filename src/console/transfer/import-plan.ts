// An import reads its file twice. The first pass checks all of it and tells what would be written,
// so a file with a mistake writes nothing. The second one writes. Neither keeps the file in memory.

import type { Verdict } from '../../encoding/import/lock-names.ts';
import { reservedKind } from '../../encoding/import/reserved-keys.ts';
import { hasExtendedJson, onlyByCommand, type Entry } from './entry.ts';
import { fileEntries } from './file-entries.ts';
import { FileError, fileText } from './file-text.ts';

/** An import writes only keys with this prefix. */
export interface Destination {
  readonly prefix: string;
  /** The prefix is put in front of each key. Otherwise keys without it are left out. */
  readonly isPrepended: boolean;
}

/** Serves one pass over a file, and must see each of its lines. */
export interface Locks {
  /** `target` is `found` with the key that is written. If it is null, the line may still tell of a lease. */
  verdictOf(found: Entry, target: Entry | null): Promise<Verdict>;
}

export interface ImportPlan {
  readonly keys: number;
  /** Left out, as they lack the prefix. */
  readonly outside: number;
  /** Left out, as their expiry has passed. */
  readonly expired: number;
  /** The keys of the lines with an expiry time. If such a line has expired, it deletes what an earlier line wrote. */
  readonly expiringKeys: ReadonlySet<string>;
  /** Left out, as they are the state or the leases of the etcd keyspace. */
  readonly reserved: number;
  /** Left out, as they belong to locks or elections. */
  readonly locks: number;
  readonly firstLocks: readonly string[];
  /** Written, although they were locks if they had a lease. */
  readonly doubtful: number;
  readonly firstDoubtful: readonly string[];
  /** The number of written values that contain MongoDB's Extended JSON. */
  readonly wrapped: number;
  readonly first: readonly { readonly key: string; readonly preview: string }[];
}

const SHOWN_KEYS = 20;
const SHOWN_LOCKS = 5;
const PREVIEW_CHARACTERS = 120;
const MAX_KEY_BYTES = 4096;
const UTF_8 = new TextEncoder();

/** The first pass. Throws a FileError. */
export async function planImport(
  file: Blob,
  destination: Destination,
  locks: Locks,
  nowMs: number,
  onRead: (share: number) => void,
  signal: AbortSignal,
): Promise<ImportPlan> {
  const plan = { keys: 0, outside: 0, expired: 0, reserved: 0, locks: 0, doubtful: 0, wrapped: 0 };
  const first: ImportPlan['first'][number][] = [];
  const firstLocks: string[] = [];
  const firstDoubtful: string[] = [];
  const expiringKeys = new Set<string>();
  for await (const found of fileEntries(fileText(file, onRead))) {
    signal.throwIfAborted();
    const entry = withTargetKey(found, destination);
    const verdict = await locks.verdictOf(found, entry);
    if (entry !== null && entry.expiresAtMs !== null) expiringKeys.add(entry.key);
    if (entry === null) plan.outside++;
    else if (verdict === 'lock') {
      if (plan.locks++ < SHOWN_LOCKS) firstLocks.push(entry.key);
    } else if (reservedKind(entry.key, entry.value) !== null) plan.reserved++;
    else if (isExpiredEntry(entry, nowMs)) plan.expired++;
    else {
      if (verdict === 'doubtful' && plan.doubtful++ < SHOWN_LOCKS) firstDoubtful.push(entry.key);
      if (hasExtendedJson(entry.value)) plan.wrapped++;
      if (plan.keys++ < SHOWN_KEYS) first.push({ key: entry.key, preview: previewOf(entry) });
    }
  }
  return { ...plan, first, firstLocks, firstDoubtful, expiringKeys };
}

/** The entry with the key that is written; null if it is left out. Throws a FileError. */
export function withTargetKey(entry: Entry, { prefix, isPrepended }: Destination): Entry | null {
  const key = isPrepended ? prefix + entry.key : entry.key;
  if (!key.startsWith(prefix)) return null;
  if (key === '' || (key.length > MAX_KEY_BYTES / 3 && UTF_8.encode(key).length > MAX_KEY_BYTES)) {
    throw new FileError(entry.line, `expected a key of 1 to ${MAX_KEY_BYTES} bytes, found ${UTF_8.encode(key).length}`);
  }
  if (/\p{Surrogate}/u.test(key))
    throw new FileError(entry.line, 'the key is not valid Unicode: it has half of a surrogate pair');
  if ((key === '.' || key === '..') && !fitsBatch(entry)) {
    throw new FileError(entry.line, onlyByCommand(`the key "${key}" with bytes or an expiry`));
  }
  return { ...entry, key };
}

export function isExpiredEntry({ expiresAtMs }: Entry, nowMs: number): boolean {
  return expiresAtMs !== null && expiresAtMs <= nowMs;
}

/** A batch of the HTTP API takes only JSON that never expires. */
export function fitsBatch(entry: Entry): entry is Entry & { readonly value: string } {
  return entry.contentType === '' && entry.ttlSeconds === null && entry.expiresAtMs === null;
}

function previewOf({ value, contentType }: Entry): string {
  return typeof value === 'string' ? value.slice(0, PREVIEW_CHARACTERS).replace(/\s+/g, ' ') : `bytes, ${contentType}`;
}
