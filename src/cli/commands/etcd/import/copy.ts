// Makes the keys and leases of the target equal to those of the source.

import { compareBytes } from '../../../../base/bytes.ts';
import { MAX_LEASES } from '../../../../database/commands/etcd/leases.ts';
import { EVENT_TYPE, type Event, type KeyValue } from '../../../../encoding/codec/etcd-messages.ts';
import { UsageError } from '../../../exit-code.ts';
import type { EtcdSource } from './source.ts';
import { quotedKey, type Target } from './target.ts';

const CALLS_AT_ONCE = 500;

export interface CopyCounts {
  compared: number;
  written: number;
  deleted: number;
}

export interface CopyOptions {
  /** Compares each written key once more. */
  readonly verifies?: boolean;
  readonly onPage?: (compared: number) => void;
}

/** Writes the keys that differ, and deletes the keys that the pages lack. */
export async function copyKeys(
  pages: AsyncIterable<readonly KeyValue[]> | readonly [],
  target: Target,
  { verifies = false, onPage }: CopyOptions = {},
): Promise<CopyCounts> {
  const counts = { compared: 0, written: 0, deleted: 0 };
  const present = target.keys();
  let next = await present.next();
  const surplus: Uint8Array[] = [];
  const deleteSurplus = async (): Promise<void> => {
    counts.deleted += surplus.length;
    await inBatches(surplus.splice(0), (key) => target.delete(key));
  };
  /** Advances past `wanted` in the target's keys, or to their end for null. */
  const passKey = async (wanted: Uint8Array | null): Promise<void> => {
    for (; next.done !== true; next = await present.next()) {
      const order = wanted === null ? -1 : compareBytes(next.value, wanted);
      if (order > 0) return;
      if (order < 0 && surplus.push(next.value) === CALLS_AT_ONCE) await deleteSurplus();
    }
  };
  for await (const page of pages) {
    for (const { key } of page) await passKey(key);
    await inBatches(page, async (found) => {
      if (!(await target.put(found))) return;
      counts.written++;
      if (verifies && (await target.put(found)))
        throw new Error(
          `the check of the copy failed: the key ${quotedKey(found.key)} differs from etcd after it was copied`,
        );
    });
    counts.compared += page.length;
    onPage?.(counts.compared);
  }
  await passKey(null);
  await deleteSurplus();
  return counts;
}

/** An event has all fields of its key, so only the last event of each key is written. */
export function applyEvents(events: readonly Event[], target: Target): Promise<void> {
  const last = new Map(events.map((event) => [Buffer.from(event.kv.key).toString('latin1'), event]));
  return inBatches([...last.values()], ({ type, kv }) =>
    type === EVENT_TYPE.delete ? target.delete(kv.key) : target.put(kv),
  );
}

/** Rejects if the source has too many leases. */
export async function listLeases(source: EtcdSource): Promise<bigint[]> {
  const { leases } = await source.call('LeaseLeases', {});
  if (leases.length <= MAX_LEASES) return leases.map(({ ID }) => ID);
  throw new UsageError(`etcd has ${leases.length} leases, but Cairn can import at most ${MAX_LEASES}`);
}

/** Resolves with the number of leases. A lease that has just ended is skipped; the watch reports its deleted keys. */
export async function copyLeases(source: EtcdSource, target: Target): Promise<number> {
  let count = 0;
  await inBatches(await listLeases(source), async (ID) => {
    const { grantedTTL } = await source.call('LeaseTimeToLive', { ID });
    if (grantedTTL === 0) return;
    await target.grant(ID, grantedTTL);
    count++;
  });
  return count;
}

/** Removes the leases that an interrupted run has left, together with their keys. */
export async function dropLeases(target: Target): Promise<void> {
  await inBatches(await target.leases(), (id) => target.revoke(id));
}

async function inBatches<T>(items: readonly T[], call: (item: T) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < items.length; i += CALLS_AT_ONCE) await Promise.all(items.slice(i, i + CALLS_AT_ONCE).map(call));
}
