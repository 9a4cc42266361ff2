// An import skips each line whose key is a lock in the file, or in the cluster (rule imports-leave-locks).

import { equalRanges } from '../../../../base/bytes.js';
import { AuthError, type CairnClient } from '../../../../client/index.js';
import { FileLocks, isNamedEtcdLock, lockKindOf, type Leases } from '../../../../encoding/import/lock-names.js';
import { say, type Terminal } from '../../../terminal/output.js';
import { KeyCount } from '../../backup/conditional-writes.js';
import { LockFilter, readLeases } from '../../backup/lock-filter.js';
import { sayKeys } from '../../backup/restore-report.js';
import { keyBytesOf } from '../operation-sender.js';
import { PlainLine } from '../plain-line.js';
import type { Item } from './format.js';

/** The keys of all locks and leases begin in one of these ways. */
const KEY_STARTS = ['lock:{', 'lock-queue:{', 'leases{etcd}', '{etcd}'].map((text) => Buffer.from(text));

/** The limits of a group of items whose locks are read at the same time. */
const MAX_GROUP_ITEMS = 500;
const MAX_GROUP_BYTES = 1 << 20;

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
    for await (const items of batchSize > 1 ? grouped(pages, Math.min(batchSize, MAX_GROUP_ITEMS)) : pages) {
      const candidates = items.filter(mayConcernLocks);
      if (candidates.length === 0) {
        yield items;
        continue;
      }
      const verdicts = await Promise.all(candidates.map((item) => this.#skips(item)));
      const locks = new Set(candidates.filter((_, i) => verdicts[i]));
      yield items.filter((item) => !locks.has(item));
    }
  }

  async #skips({ operation, lease }: Item): Promise<boolean> {
    const key = Buffer.from(keyBytesOf(operation));
    const name = key.toString('latin1');
    const value = 'bytes' in operation ? operation.bytes : null;
    const isLock = this.#file.isLock(name, value, lease) || (await this.#cluster?.isHeld(key)) === true;
    if (isLock) this.skipped.add(key);
    else if (value !== null && lease === undefined && isNamedEtcdLock(name)) this.#doubtful.add(key);
    return isLock;
  }

  report(terminal: Terminal): void {
    sayKeys(terminal, 'left alone, because they belong to locks or elections:', this.skipped);
    if (this.#doubtful.count === 0) return;
    sayKeys(terminal, 'named like locks, but the file does not record whether they had a lease:', this.#doubtful);
    say(terminal, 'an imported key has no lease and never expires, so delete those keys if they are locks');
  }
}

/** Arrays and tables yield single items. Without groups, each possible lock would take a round trip of its own. */
async function* grouped(pages: AsyncIterable<readonly Item[]>, maxItems: number): AsyncGenerator<readonly Item[]> {
  const group: Item[] = [];
  let bytes = 0;
  try {
    for await (const items of pages) {
      if (group.length === 0 && !items.some(mayConcernLocks)) {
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
  readonly #client: CairnClient;
  readonly #filter: LockFilter;
  #leases: Promise<Leases | null> | null = null;

  constructor(client: CairnClient) {
    this.#client = client;
    this.#filter = new LockFilter(client);
  }

  async isHeld(key: Buffer): Promise<boolean> {
    const name = key.toString('latin1');
    const kind = lockKindOf(name);
    if (kind === null) return false;
    // Many etcd keys end with a number. The list of leases saves a read for each of them.
    const leases = kind === 'etcd' ? await (this.#leases ??= readLeases(this.#client).catch(nullIfForbidden)) : null;
    if (leases?.mayHold(name) === false) return false;
    return (await this.#filter.isHeld(key).catch(nullIfForbidden)) === true;
  }
}

/** An import needs only the right to write. */
function nullIfForbidden(error: unknown): null {
  if (error instanceof AuthError && error.code === 'forbidden') return null;
  throw error;
}

/** For a plain line, this test copies no key. */
function mayConcernLocks(item: Item): boolean {
  const [key, start] = item instanceof PlainLine ? [item.key, item.keyStart] : [keyBytesOf(item.operation), 0];
  return KEY_STARTS.some((head) => key[start] === head[0] && equalRanges(key, start, head, 0, head.length));
}
