import { copyBytes } from '../../base/bytes.ts';
import { errorOrThrow, invalidRequest, CairnError } from '../../base/errors.ts';
import { without, type KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { Clock } from '../../ports/clock.ts';
import { KeyBuffer } from '../../storage/lsm/key-buffer.ts';
import type { Outcome } from '../commands/command.ts';
import { deletedBy } from '../commands/delete-unchanged.ts';
import { hashKey, type Key } from '../commands/key.ts';
import type { Service } from './service.ts';
import type { Caller, Scan, ScanOptions } from '../reads/scan.ts';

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
  /** The next step begins after this key. It is null after the last step. */
  readonly lastKey: Uint8Array | null;
  /** The error that has ended the step early. */
  readonly failure?: CairnError;
}

type DeletionService = Pick<Service, 'openScan' | 'write' | 'partitionCount'>;

/** Keys that were read together. */
interface Page {
  /** The keys that have not changed since the deletion's revision. */
  readonly keys: readonly Key[];
  /** How many keys were read, and the last of them. */
  readonly passed: number;
  readonly lastKey: Uint8Array;
}

interface Deleted {
  readonly count: number;
  /** Why some keys may still be there. */
  readonly failure: CairnError | null;
}

const PAGE_KEYS = 1000;
/** A step ends after this many keys or this much time. */
const STEP_KEYS = 10_000;
const STEP_MS = 5000;

/**
 * Reads a page of keys, and deletes it with one command for each partition. The leader looks at each
 * key again, so one that is written meanwhile stays. A step reads what is there now, not the past.
 * So a deletion can be resumed at any time, also when the history at `upTo` is gone.
 *
 * If a key can't be deleted, the step ends before its page, and the next one tries again. The first
 * page of a step rejects with its error.
 *
 * `writable` has the keys that the service lets its user write. The range may be wider. If a key
 * outside of them is to be deleted, it goes first, so that its refusal comes while nothing is
 * deleted.
 */
export async function deleteStep(
  service: DeletionService,
  clock: Pick<Clock, 'monotonicMs'>,
  { startKey, endKey, isDry, ...deletion }: RangeDeletion,
  writable: readonly KeyRange[],
  caller: Caller,
): Promise<DeletionStep> {
  const endMs = clock.monotonicMs() + STEP_MS;
  // `upTo` may come from a write to any partition, whose clock may be ahead of the others.
  const everywhere = deletion.upTo !== 0;
  const range = { startKey, endKey, reverse: false, keysOnly: true, at: 0, everywhere, expectedItems: PAGE_KEYS };
  const scan = await service.openScan(isDry && deletion.upTo === 0 ? { ...range, countOnly: true } : range);
  try {
    const upTo = deletion.upTo || scan.revision;
    if (upTo > scan.revision) throw invalidRequest(`revision ${upTo} is in the future`);
    if (isDry) return { deleted: await countUnchanged(scan, upTo, caller), upTo, lastKey: null };
    let deleted = 0;
    for (const part of without({ startKey, endKey }, writable)) {
      const forbidden = await firstUnchanged(service, { ...range, ...part }, upTo, caller);
      const { count, failure } = await deleteKeys(service, forbidden, upTo);
      if (failure !== null) throw failure;
      deleted += count;
    }
    let lastKey: Uint8Array | null = null;
    let passed = 0;
    let page = await readPage(service, scan, upTo, caller);
    while (page !== null) {
      passed += page.passed;
      const isFull = !scan.done && passed >= STEP_KEYS;
      // The next page is read while this one is on its way to the disk.
      const [{ count, failure }, next]: [Deleted, Page | CairnError | null] = await Promise.all([
        deleteKeys(service, page.keys, upTo),
        isFull ? null : readPage(service, scan, upTo, caller).catch(errorOrThrow),
      ]);
      deleted += count;
      if (failure !== null && lastKey === null) throw deleted === 0 ? failure : afterDeletions(failure, deleted);
      if (failure !== null) return { deleted, upTo, lastKey, failure };
      lastKey = page.lastKey;
      // The status of a failed read would tell the caller that nothing was deleted.
      if (next instanceof CairnError) return { deleted, upTo, lastKey, failure: next };
      if (isFull || (next !== null && clock.monotonicMs() >= endMs)) return { deleted, upTo, lastKey };
      page = caller.isOpen ? next : null;
    }
    return { deleted, upTo, lastKey: null };
  } finally {
    scan.close();
  }
}

/** The code of the error alone would tell the caller that nothing was deleted. */
function afterDeletions({ code, message, extra }: CairnError, deleted: number): CairnError {
  return new CairnError(code, message, { extra: { ...extra, deleted, outcome: 'unknown' } });
}

async function countUnchanged(scan: Scan, upTo: Revision, caller: Caller): Promise<number> {
  let total = 0;
  while (!scan.done && caller.isOpen) {
    await scan.read(PAGE_KEYS, Number.POSITIVE_INFINITY, ({ revision, count = 1 }) => {
      if (revision <= upTo) total += count;
    });
  }
  return total;
}

/** Resolves with null at the end of the scan, and when the caller has gone. */
async function readPage(
  { partitionCount }: DeletionService,
  scan: Scan,
  upTo: Revision,
  caller: Caller,
): Promise<Page | null> {
  const keys: Key[] = [];
  const newer = new KeyBuffer();
  let passed = 0;
  let endsWithNewer = false;
  while (passed === 0) {
    if (scan.done || !caller.isOpen) return null;
    await scan.read(PAGE_KEYS, Number.POSITIVE_INFINITY, (item) => {
      passed++;
      endsWithNewer = item.revision > upTo;
      if (endsWithNewer) return newer.keep(item);
      keys.push(hashKey(copyBytes(item.key, item.keyStart, item.keyLength), partitionCount));
    });
  }
  return { keys, passed, lastKey: endsWithNewer ? newer.view() : keys.at(-1)!.bytes };
}

/** The first key of a range that has not changed since `upTo`, if there is one. */
async function firstUnchanged(
  service: DeletionService,
  range: ScanOptions,
  upTo: Revision,
  caller: Caller,
): Promise<readonly Key[]> {
  const scan = await service.openScan(range);
  try {
    let page = await readPage(service, scan, upTo, caller);
    while (page?.keys.length === 0) page = await readPage(service, scan, upTo, caller);
    return page?.keys.slice(0, 1) ?? [];
  } finally {
    scan.close();
  }
}

async function deleteKeys(service: DeletionService, keys: readonly Key[], upTo: Revision): Promise<Deleted> {
  if (keys.length === 0) return { count: 0, failure: null };
  const outcome = await new Promise<Outcome>((done) => service.write({ kind: 'deleteUnchanged', keys, upTo }, done));
  return { count: deletedBy(outcome), failure: outcome instanceof CairnError ? outcome : null };
}
