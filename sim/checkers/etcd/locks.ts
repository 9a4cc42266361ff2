// Checks the rule locks-have-one-owner. A key must be the oldest key of its queue when it is granted, and at each write
// that it guards. So grants follow the order of create revisions, and the writes of two owners never interleave.

import { InvariantViolation } from '../invariant-violation.ts';
import { show } from './calls.ts';
import type { State } from './model.ts';
import type { Timeline } from './timeline.ts';

/** A response has told a client that its key owned the queue at some revision from `first` to `last`. */
export interface Ownership {
  readonly proof: 'lock' | 'campaign' | 'guarded write';
  readonly key: string;
  readonly first: number;
  readonly last: number;
}

/** Throws an InvariantViolation. */
export function checkOwnership(ownership: Ownership, timeline: Timeline): void {
  const { key, first, last } = ownership;
  const queue = key.slice(0, key.lastIndexOf('/') + 1);
  const owners = new Set(timeline.between(first, last).map(({ state }) => ownerOf(queue, state)));
  if (owners.has(key)) return;
  throw new InvariantViolation('locks-have-one-owner', `expected ${show(ownership)}, found the owners ${show(owners)}`);
}

function ownerOf(queue: string, { items }: State): string | undefined {
  const candidates = [...items.values()].filter(({ key }) => key.startsWith(queue));
  return candidates.sort((a, b) => a.create - b.create)[0]?.key;
}
