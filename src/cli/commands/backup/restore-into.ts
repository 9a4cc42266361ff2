// `cairn restore --prefix P --into Q` writes the past keys of P under Q, to show them beside the live data. A
// mistyped Q must do no harm. So the command checks all keys before its first write, and accepts only a Q that is
// empty, or has a part of the same copy. It replaces no value and deletes no key.

import { covers } from '../../../base/key-ranges.ts';
import type { CairnClient } from '../../../client/index.ts';
import { MAX_USER_KEY_BYTES } from '../../../storage/lsm/row-key.ts';
import type { PastItem } from '../../../streams/backup/format/file-reader.ts';
import type { Difference } from '../../../streams/backup/restore/differences.ts';
import { missingRight, UsageError } from '../../exit-code.ts';
import type { Terminal } from '../../terminal/output.ts';
import { quotedKey } from '../etcd/import/target.ts';
import { Spool } from '../transfer/spool.ts';
import { isSameContent, isSameValue, KeyCount } from './conditional-writes.ts';
import { LockFilter } from './lock-filter.ts';
import { revisionNow } from './present-keys.ts';
import { report, sayIfNoKeys, sayKeys } from './restore-report.ts';
import type { SettingsOptions } from './restore-settings.ts';
import { writeCompared } from './write-compared.ts';
import { differenceBytes } from './write-past.ts';

export interface IntoOptions {
  readonly into?: string;
  /** Replaces the expiry of each copy. 0 means no expiry. */
  readonly ttl?: number;
}

type Options = SettingsOptions &
  IntoOptions & { readonly prefix: string; readonly into: string; readonly dryRun?: true };

interface Source {
  readonly revision: number;
  /** A value that has expired by this time is no part of the state. */
  readonly timeMs: number;
  /** The keys with the prefix, each once and in any order. */
  readonly pages: AsyncIterable<readonly PastItem[]>;
}

export async function restoreInto(
  terminal: Terminal,
  client: CairnClient,
  source: Source,
  options: Options,
): Promise<void> {
  const { prefix, into, ttl, dryRun: isDry = false } = options;
  const beganAt = await revisionNow(client, Buffer.from(into));
  const { write: writable } = await client.rights();
  const countTarget = async (): Promise<number> => (await client.count({ prefix: into })).count;
  const isEmpty = (await countTarget()) === 0;
  const [copies, locks, expired] = [new Spool<Difference>(), new LockFilter(client), new KeyCount()];
  let obstacle: Error | null = null;
  let [total, present] = [0, 0];
  const compare = async (past: PastItem): Promise<Difference> => {
    const current = isEmpty ? null : await client.getRaw(past.key);
    if (current === null) return { past, nowRevision: 0 };
    // Each run with --ttl has its own expiry time. A key that never expires may be live data, and must get no expiry.
    const isCopy = (ttl === undefined ? isSameValue : isSameContent)(current, past.value!);
    if (!isCopy || ((ttl ?? 0) > 0 && current.expiresAt === undefined)) throw occupied(into);
    present++;
    return { past, nowRevision: current.revision };
  };
  try {
    for await (const page of copiesOf(source, options, expired)) {
      for (const copy of await locks.withoutLocks(await Promise.all(page.map(compare)))) {
        const { key } = copy.past;
        if (!covers(writable, key)) obstacle ??= missingRight('write', `write the key ${quotedKey(key)}`);
        if (obstacle !== null && !isDry) throw obstacle;
        total++;
        await copies.add(copy, differenceBytes(copy));
      }
    }
    if ((await countTarget()) > present) throw occupied(into);
    sayKeys(terminal, 'omitted, because they have since expired (--ttl copies them too):', expired);
    const again = `Run the command again with the revision ${source.revision} as its time to continue`;
    const run = { total, beganAt, isDry, checksWrites: isDry && obstacle === null, again };
    const result = { ...(await writeCompared(terminal, client, copies, { ...options, ...run })), locks };
    if (expired.count === 0) sayIfNoKeys(terminal, prefix, result);
    await report(terminal, result, isDry, source.revision, obstacle);
  } finally {
    await copies.close();
  }
}

/** A copy of an etcd key has only the value, because its lease and revisions belong to the original. */
async function* copiesOf(
  source: Source,
  { prefix, into, ttl }: Options,
  expired: KeyCount,
): AsyncGenerator<PastItem[]> {
  const [head, prefixBytes, nowMs] = [Buffer.from(into), Buffer.byteLength(prefix), Date.now()];
  for await (const page of source.pages) {
    const copies: PastItem[] = [];
    for (const { key: original, revision, value } of page) {
      const endMs = value?.expiresAt?.getTime() ?? Infinity;
      if (value === null || endMs <= source.timeMs) continue;
      if (ttl === undefined && endMs <= nowMs) {
        expired.add(original);
        continue;
      }
      const key = Buffer.concat([head, original.subarray(prefixBytes)]);
      if (key.length > MAX_USER_KEY_BYTES) {
        const problem = `the copy of ${quotedKey(original)} would have a key of ${key.length} bytes`;
        throw new UsageError(`${problem}, and the limit is ${MAX_USER_KEY_BYTES}; pass a shorter prefix with --into`);
      }
      const expiresAt = ttl === undefined ? value.expiresAt : ttl > 0 && new Date(nowMs + ttl * 1000);
      // A view would keep its whole file in memory.
      const bytes = Buffer.from(value.bytes);
      copies.push({ key, revision, value: { bytes, contentType: value.contentType, ...(expiresAt && { expiresAt }) } });
    }
    yield copies;
  }
}

function occupied(into: string): UsageError {
  const remedy = 'choose an unused prefix for --into, or delete those keys first';
  return new UsageError(
    `${JSON.stringify(into)} has keys that are no part of this copy, so nothing was written; ${remedy}`,
  );
}
