// A transaction may read and patch as much across partitions as within one (rule limits-survive-a-split), and all its
// large values may be in one participant. But participants prepare in parallel. If each could use the limits of the
// whole transaction, one request over 256 partitions could fill 4 GiB before the coordinator rejects it.
//
// So a participant first gets a share of the limits. If that is too little, it writes no intent, and the coordinator
// asks again with the full limits. Only a few participants of an attempt get them.

import { CairnError } from '../../base/errors.ts';
import { MAX_PART_READ_BYTES, MAX_PATCH_BYTES, MAX_READ_BYTES } from '../commands/effort.ts';
import type { LiveAttempt } from './attempt.ts';

/** In the order of the enum Allowance of proto/peer.proto, which describes them. */
export const ALLOWANCES = ['final-share', 'first-share', 'full'] as const;
export type Allowance = (typeof ALLOWANCES)[number];

/** A branch within the limits of a transaction exceeds the share in fewer participants than this. */
export const MAX_FULL_ALLOWANCES: number = (MAX_READ_BYTES + MAX_PATCH_BYTES) / MAX_PART_READ_BYTES;

export const EXCEEDS_ALLOWANCE: CairnError = new CairnError(
  'too_large',
  'the transaction uses too many bytes of values in one partition; split it into several transactions',
  { extra: { exceedsAllowance: true } },
);

/** Prepares one part. The last resort is a share again, because the branch that exceeds it may never run. */
export function withAllowance<T>(
  live: LiveAttempt,
  prepare: (allowance: Allowance) => Promise<T>,
  allowance: Allowance = 'first-share',
): Promise<T> {
  return prepare(allowance).catch((error: unknown) => {
    if (!live.isOpen || !(error instanceof CairnError) || error.extra?.['exceedsAllowance'] !== true) throw error;
    const getsFull = allowance === 'first-share' && live.largeParts++ < MAX_FULL_ALLOWANCES;
    return getsFull ? withAllowance(live, prepare, 'full') : prepare('final-share');
  });
}
