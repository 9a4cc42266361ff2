import { copyBytes } from '../base/bytes.js';
import { CairnError } from '../base/errors.js';
import { without, type KeyRange } from '../base/key-ranges.js';
import type { Revision } from '../base/times.js';
import type { Clock } from '../ports/clock.js';
import { hashKey } from '../commands/key.js';
import { LastKey } from '../reads/scan-items.js';
import type { Service } from './service.js';
import type { Caller, ScanOptions } from '../reads/scan.js';

/** Deletes the keys in [startKey, endKey) that have not changed since a revision. */
export interface RangeDeletion {
  readonly startKey: Uint8Array;
  /** Null means that the range has no end. */
  readonly endKey: Uint8Array | null;
  /** Keys written above this revision stay. 0 means the read timestamp of the first step. */
  readonly upTo: Revision;
  /** Only count these keys, all in one step. */
  readonly isDry: boolean;
}

export interface DeletionStep {
  readonly deleted: number;
  readonly upTo: Revision;
  /** The next step begins behind this key. It is null after the last step. */
  readonly lastKey: Uint8Array | null;
}

/** Deletes that are under way at the same time. */
const KEYS_AT_ONCE = 1000;
/** A step ends after this many keys or this much time. */
const STEP_KEYS = 10_000;
const STEP_MS = 5000;

/**
 * Each delete is a compare-and-swap on the revision that was seen, so a key that is written again
 * meanwhile stays. A step reads what is there now, not the past. So a deletion can be resumed at
 * any time, also when the history at `upTo` is gone.
 *
 * If a key can't be deleted, the step ends before it, and the next one tries again. The first keys
 * of a step reject with their error.
 *
 * `writable` has the keys that the service lets its user write. The range may be wider. If a key
 * outside of them is to be deleted, it goes first, so that its refusal comes while nothing is
 * deleted.
 */
export async function deleteStep(
  service: Pick<Service, 'openScan' | 'write' | 'partitionCount'>,
  clock: Pick<Clock, 'monotonicMs'>,
  { startKey, endKey, isDry, ...deletion }: RangeDeletion,
  writable: readonly KeyRange[],
  caller: Caller,
): Promise<DeletionStep> {
  const endMs = clock.monotonicMs() + STEP_MS;
  // `upTo` may come from a write to any partition, whose clock may be ahead of the others.
  const everywhere = deletion.upTo !== 0;
  const range = { startKey, endKey, reverse: false, keysOnly: true, at: 0, everywhere, expectedItems: KEYS_AT_ONCE };
  const scan = await service.openScan(isDry && deletion.upTo === 0 ? { ...range, countOnly: true } : range);
  try {
    const upTo = deletion.upTo || scan.revision;
    if (upTo > scan.revision) throw new CairnError('invalid_request', `revision ${upTo} is in the future`);
    const seen = new LastKey();
    let lastKey: Uint8Array | null = null;
    let passed = 0;
    let deleted = 0;
    for (const part of isDry ? [] : without({ startKey, endKey }, writable)) {
      const forbidden = await firstUnchanged(service, { ...range, ...part }, upTo, caller);
      const outcome = forbidden === null ? 0 : await deleteUnchanged(service, forbidden.key, forbidden.revision);
      if (outcome instanceof CairnError) throw outcome;
      deleted += outcome;
    }
    while (!scan.done && caller.isOpen) {
      if (!isDry && (passed >= STEP_KEYS || (passed > 0 && clock.monotonicMs() >= endMs))) {
        return { deleted, upTo, lastKey };
      }
      const deletes: Promise<number | CairnError>[] = [];
      await scan.read(KEYS_AT_ONCE, Number.POSITIVE_INFINITY, (item) => {
        const { key, keyStart, keyLength, revision, count = 1 } = item;
        seen.keep(item);
        passed++;
        if (revision > upTo) return;
        if (isDry) deleted += count;
        else deletes.push(deleteUnchanged(service, copyBytes(key, keyStart, keyLength), revision));
      });
      let failure: CairnError | null = null;
      for (const outcome of await Promise.all(deletes)) {
        if (outcome instanceof CairnError) failure = outcome;
        else deleted += outcome;
      }
      if (failure !== null && lastKey === null) throw failure;
      if (failure !== null) return { deleted, upTo, lastKey };
      lastKey = copyBytes(seen.bytes);
    }
    return { deleted, upTo, lastKey: null };
  } finally {
    scan.close();
  }
}

/** The first key of a range that has not changed since `upTo`, or null. */
async function firstUnchanged(
  service: Pick<Service, 'openScan'>,
  range: ScanOptions,
  upTo: Revision,
  caller: Caller,
): Promise<{ readonly key: Uint8Array; readonly revision: Revision } | null> {
  const scan = await service.openScan(range);
  try {
    const found: { key: Uint8Array; revision: Revision }[] = [];
    while (found.length === 0 && !scan.done && caller.isOpen) {
      await scan.read(KEYS_AT_ONCE, Number.POSITIVE_INFINITY, ({ key, keyStart, keyLength, revision }) => {
        if (found.length === 0 && revision <= upTo) found.push({ key: copyBytes(key, keyStart, keyLength), revision });
      });
    }
    return found[0] ?? null;
  } finally {
    scan.close();
  }
}

/** Resolves with 1, with 0 if the key has changed or expired, or with an error. */
function deleteUnchanged(
  service: Pick<Service, 'write' | 'partitionCount'>,
  bytes: Uint8Array,
  revision: Revision,
): Promise<number | CairnError> {
  const key = hashKey(bytes, service.partitionCount);
  return new Promise((resolve) => {
    service.write({ kind: 'delete', key, condition: { revisions: [revision] } }, (outcome) => {
      if (!(outcome instanceof CairnError)) resolve(outcome.deleted === true ? 1 : 0);
      else resolve(outcome.code === 'precondition_failed' ? 0 : outcome);
    });
  });
}
