// Promises through every service, and a copy of the record, would cost a get more than its read from the page cache.
// So a get that misses the block cache waits as it waits for a confirmation: `tryGet` returns what to wait for, and the
// port then tries the get again. That second try checks the rights again, and shows the record where the read has left
// it, which is usually the memory of the block reader's thread.

import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { RecordReceiver } from '../../storage/engine/point-read.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Key } from '../commands/key.ts';
import type { Confirmed } from './freshness.ts';
import { ReadConfirmation } from './read-confirmation.ts';

/** The evidence that a replica is current enough for a get (local-gets.ts). */
export type Basis = 'alone' | Confirmed | ReadConfirmation;

/**
 * This is a class because V8 may decide to allocate an object literal in the old generation, if such objects survive a
 * collection while they wait. Each one would then keep its whole request alive until a full collection.
 */
class RetryOptions {
  readonly at = 0;
  readonly consistency: 'stale' | undefined;
  readonly confirmation: ReadConfirmation | undefined;
  readonly diskRead: DiskRead;

  constructor(diskRead: DiskRead, consistency: 'stale' | undefined) {
    this.consistency = consistency;
    this.confirmation = diskRead.basis instanceof ReadConfirmation ? diskRead.basis : undefined;
    this.diskRead = diskRead;
  }
}

/** The rest of one get's look-up, which needs a block that is not in memory. */
export class DiskRead implements RecordReceiver {
  readonly group: Group;
  /** Has its own copy of the bytes. */
  readonly key: Key;
  /** Was established before the look-up began. */
  readonly basis: Basis;
  /** For the second try, and for `get` if that try does not answer. */
  readonly options: RetryOptions;
  /** True while `onEnd` runs, unless the read has failed. Only then do the next four fields have the result. */
  hasResult = false;
  /** Null if the key has no version. */
  bytes: Uint8Array | null = null;
  start = 0;
  length = 0;
  revision: Revision = 0;
  error: Error | null = null;
  /** The result does not decide the get, so another read by the common case would be in vain. */
  isUndecided = false;
  readonly #engine: Engine;
  #onEnd: (() => void) | null = null;

  constructor(engine: Engine, group: Group, key: Key, basis: Basis, consistency: 'stale' | undefined) {
    this.#engine = engine;
    this.group = group;
    this.key = key;
    this.basis = basis;
    this.options = new RetryOptions(this, consistency);
  }

  /** Call it before any other call on the service. After a failure, `onEnd` may be called before this returns. */
  begin(onEnd: () => void): void {
    this.#onEnd = onEnd;
    this.#engine.continueLookup(spaceOf(this.group.replicaId, USER_DATA), this.key.bytes, LATEST, this);
  }

  recordFound(bytes: Uint8Array | null, start: number, length: number, revision: Revision): void {
    this.bytes = bytes;
    this.start = start;
    this.length = length;
    this.revision = revision;
    this.hasResult = true;
    this.#onEnd!();
    this.hasResult = false;
    this.bytes = null;
  }

  recordAbsent(): void {
    this.recordFound(null, 0, 0, 0);
  }

  readFailed(error: unknown): void {
    this.error = error as Error;
    this.isUndecided = true;
    this.#onEnd!();
  }
}
