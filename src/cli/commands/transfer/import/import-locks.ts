// An import skips each line whose key is a lock in the file, or in the cluster (rule imports-leave-locks).

import { equalRanges } from '../../../../base/bytes.ts';
import { AuthError, type CairnClient } from '../../../../client/index.ts';
import { FileLocks, lockKindOf, type Leases } from '../../../../encoding/import/lock-names.ts';
import { say, type Terminal } from '../../../terminal/output.ts';
import { KeyCount } from '../../backup/conditional-writes.ts';
import { KEYS_PER_READ, LockFilter, readLeases } from '../../backup/lock-filter.ts';
import { sayKeys, sayLocks } from '../../backup/restore-report.ts';
import { keyBytesOf } from '../operation-sender.ts';
import { PlainLine } from '../plain-line.ts';
import type { Item } from './format.ts';

/** The keys of all locks and leases begin in one of these ways. */
const KEY_STARTS = ['lock:{', 'lock-queue:{', 'leases{etcd}', '{etcd}'].map((text) => Buffer.from(text));

/** The limits of a group of items whose keys are read at the same time. */
const MAX_GROUP_ITEMS = 500;
const MAX_GROUP_BYTES = 1 << 20;
/** An import bisects this many forbidden reads down to single keys. */
const MAX_EXACT_BISECTIONS = 8;

/** A file may have several lines for one key. */
class DistinctKeyCount extends KeyCount {
  readonly #names = new Set<string>();

  override add(key: Buffer): void {
    const name = key.toString('latin1');
    if (!this.#names.has(name)) super.add(key);
    this.#names.add(name);
  }
}

export class ImportLocks {
  readonly skipped = new DistinctKeyCount();
  /** These keys are written, although they were locks if they had a lease. */
  readonly #doubtful = new DistinctKeyCount();
  readonly #file = new FileLocks();
  readonly #cluster: ClusterLocks | null;

  /** A dry run has no client, so it finds only the locks of the file. */
  constructor(client: CairnClient | null) {
    this.#cluster = client && new ClusterLocks(client);
  }

  /** A possible lock waits for more items, but for no more than the `batchSize` that its write waits for. */
  async *without(pages: AsyncIterable<readonly Item[]>, batchSize = 1): AsyncGenerator<readonly Item[]> {
    for await (const items of batchSize > 1 ? grouped(pages, mayConcernLocks, batchSize) : pages) {
      const candidates = items.filter(mayConcernLocks);
      if (candidates.length === 0) {
        yield items;
        continue;
      }
      const locks = await this.#locksAmong(candidates);
      yield items.filter((item) => !locks.has(item));
    }
  }

  async #locksAmong(items: readonly Item[]): Promise<Set<Item>> {
    const lines = items.map((item) => {
      const key = Buffer.from(keyBytesOf(item.operation));
      const value = 'bytes' in item.operation ? item.operation.bytes : null;
      return { item, key, verdict: this.#file.verdictOf(key.toString('latin1'), value, item.lease) };
    });
    const held = await this.#cluster?.heldAmong(
      lines.filter(({ verdict }) => verdict !== 'lock').map(({ key }) => key),
    );
    const locks = new Set<Item>();
    for (const { item, key, verdict } of lines) {
      if (verdict === 'lock' || held?.has(key) === true) {
        locks.add(item);
        this.skipped.add(key);
      } else if (verdict === 'doubtful') this.#doubtful.add(key);
    }
    return locks;
  }

  report(terminal: Terminal): void {
    sayLocks(terminal, this);
    sayKeys(terminal, 'named like locks, but the file does not record whether they had a lease:', this.#doubtful);
    if (this.#doubtful.count > 0)
      say(terminal, 'these keys are written without a lease and never expire, so delete them if they are locks');
    if (this.#cluster === null) return;
    sayKeys(terminal, 'written without a check for held locks, because reads were forbidden:', this.#cluster.unchecked);
  }
}

/** Arrays and tables yield single items. Without groups, each item that needs a read would take a round trip. */
export async function* grouped(
  pages: AsyncIterable<readonly Item[]>,
  needsRead: (item: Item) => boolean,
  batchSize: number,
): AsyncGenerator<readonly Item[]> {
  const maxItems = Math.min(batchSize, MAX_GROUP_ITEMS);
  const group: Item[] = [];
  let bytes = 0;
  try {
    for await (const items of pages) {
      if (group.length === 0 && !items.some(needsRead)) {
        yield items;
        continue;
      }
      for (const item of items) {
        group.push(item);
        bytes += item.bytes;
      }
      if (group.length < maxItems && bytes < MAX_GROUP_BYTES) continue;
      bytes = 0;
      yield group.splice(0);
    }
  } catch (error) {
    // The items before a mistake are still written.
    yield group;
    throw error;
  }
  yield group;
}

class ClusterLocks {
  readonly unchecked = new KeyCount();
  readonly #client: CairnClient;
  readonly #filter: LockFilter;
  #leases: Promise<Leases | null> | null = null;
  #bisections = 0;

  constructor(client: CairnClient) {
    this.#client = client;
    this.#filter = new LockFilter(client);
  }

  async heldAmong(keys: readonly Buffer[]): Promise<Set<Buffer>> {
    const possible: Buffer[] = [];
    for (const key of keys) if (await this.#mayBeHeld(key.toString('latin1'))) possible.push(key);
    possible.sort((a, b) => a.compare(b));
    const held: Buffer[] = [];
    while (possible.length > 0) held.push(...(await this.#heldAmongReadable(possible.splice(0, KEYS_PER_READ))));
    return new Set(held);
  }

  /** Many etcd keys end with a number. The list of leases saves their reads, if the user may read that list. */
  async #mayBeHeld(name: string): Promise<boolean> {
    const kind = lockKindOf(name);
    if (kind !== 'etcd') return kind !== null;
    const leases = await (this.#leases ??= readLeases(this.#client).catch(nullIfForbidden));
    return leases?.possibleHolders(name).length !== 0;
  }

  /**
   * One forbidden key fails a whole read, so the sorted keys are bisected. A user who may only write would need a
   * request for each key. So after some bisections, the keys between two forbidden keys are reported instead of read.
   */
  async #heldAmongReadable(keys: readonly Buffer[]): Promise<Buffer[]> {
    const read = (some: readonly Buffer[]): Promise<Buffer[] | null> =>
      this.#filter.heldAmong(some).catch(nullIfForbidden);
    const held = await read(keys);
    if (held !== null || keys.length === 1) return held ?? [];
    const maySkip = this.#bisections++ >= MAX_EXACT_BISECTIONS;
    if (maySkip && (await read(keys.slice(0, 1))) === null && (await read(keys.slice(-1))) === null) {
      for (const key of keys) this.unchecked.add(key);
      return [];
    }
    const half = keys.length >> 1;
    return [
      ...(await this.#heldAmongReadable(keys.slice(0, half))),
      ...(await this.#heldAmongReadable(keys.slice(half))),
    ];
  }
}

/** An import needs only the right to write. */
export function nullIfForbidden(error: unknown): null {
  if (error instanceof AuthError && error.code === 'forbidden') return null;
  throw error;
}

/** For a plain line, this test copies no key. */
function mayConcernLocks(item: Item): boolean {
  const [key, start] = item instanceof PlainLine ? [item.key, item.keyStart] : [keyBytesOf(item.operation), 0];
  return KEY_STARTS.some((head) => key[start] === head[0] && equalRanges(key, start, head, 0, head.length));
}
