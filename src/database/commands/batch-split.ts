// A leader decides whether a batch that exceeds one entry may be split, and service/routing/batch-splitting.ts writes
// the pieces. This file has what both sides must agree on.

import { CairnError } from '../../base/errors.ts';
import { placementHash } from '../../base/placement.ts';
import type { Batch, BatchOperation, Outcome } from './command.ts';
import { exceedsEntry } from './write-limits.ts';

/** Operations with the same placement hash are never split apart. */
export function placementHashOf({ key: { bytes, hash } }: BatchOperation): number {
  return placementHash(bytes, 0, bytes.length, hash);
}

export function hasSeveralPlacements({ operations }: Batch): boolean {
  const first = operations.length === 0 ? 0 : placementHashOf(operations[0]!);
  return operations.some((operation) => placementHashOf(operation) !== first);
}

/**
 * The rejection that a leader records for a batch that may be retried. It permits the router to split the batch. Its
 * outcome is unknown, because another attempt may have written the pieces.
 */
export function splitPermission({ extra }: CairnError): CairnError {
  const message = 'the batch exceeds one log entry, and must be split; another attempt may have written its keys';
  return new CairnError('too_large', message, { extra: { ...extra, outcome: 'unknown' } });
}

export function isSplitPermission(outcome: Outcome): boolean {
  return outcome instanceof CairnError && exceedsEntry(outcome) && outcome.extra?.['outcome'] === 'unknown';
}
