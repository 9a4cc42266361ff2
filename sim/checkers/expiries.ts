import { revisionToMs } from '../../src/base/times.ts';
import type { Condition, Operation } from './operation.ts';
import type { Sighting } from './sighting.ts';

/** Expiries have no client. */
const NOBODY = -1;
/** Revisions are told apart within a millisecond, and points of the history to the microsecond. */
const ROUNDING_MS = 2;

/**
 * The first time in the history at which a node could believe that it is `wallMs` or later. It may
 * be too early, but not too late.
 */
export type ReachedAt = (wallMs: number) => number;

/** The earliest time at which a value with this revision expires. */
export function expiryMsOf(revision: number, ttlMs: number): number {
  return revisionToMs(revision) + ttlMs - ROUNDING_MS;
}

/**
 * Tells the checkers what ttls may have done. For each put with a ttl there is a delete of exactly
 * its value, with an unknown outcome. So a value may be gone at any time after it expired by the
 * fastest clock that counts. Then it is gone for everybody and never comes back. `shown` has the
 * values that somebody saw.
 */
export function expiriesOf(
  operations: readonly Operation[],
  shown: ReadonlyMap<string, Pick<Sighting, 'revision'>>,
  reachedAt: ReachedAt = () => -Infinity,
): Operation[] {
  return operations.flatMap(({ id, key, call, outcome, invoked }): Operation[] => {
    if (call.kind !== 'put' || call.ttlMs === undefined) return [];
    if (outcome.kind !== 'written' && outcome.kind !== 'unknown') return [];
    const revision = outcome.kind === 'written' ? outcome.revision : shown.get(call.value)?.revision;
    // If nobody saw the value, its revision is unknown, though a conflict may have shown it.
    const condition: Condition | null = revision === undefined ? null : { kind: 'revision', revision };
    const expiry = { kind: 'delete', condition } as const;
    const endsMs = revision === undefined ? 0 : expiryMsOf(revision, call.ttlMs);
    const earliest = Math.max(invoked, reachedAt(endsMs));
    return [
      {
        id: -id,
        client: NOBODY,
        key,
        call: expiry,
        outcome: { kind: 'unknown' },
        invoked: earliest,
        returned: Infinity,
      },
    ];
  });
}
