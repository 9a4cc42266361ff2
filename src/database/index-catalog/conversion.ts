// A *text index*, from before cluster version 22, has times as text. It cannot serve a query that orders times, and
// queries must not fail while it is rebuilt. So a *conversion* changes the schema set three times:
//
// 1. Each text index gets a *successor* with the same name, which is built like any index. Users do not see it.
// 2. When all successors are ready, the set stores the *switch*. From then on, queries order times.
// 3. One history window later, the text indexes are removed. Until then, they serve older read timestamps and cursors.

import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import type { IndexDefinition } from '../commands/index-rows.ts';

interface IndexSwitch {
  /** The successors are whole from this read timestamp on. */
  readonly revision: Revision;
  /** When the text indexes are removed. The history follows the revision clock too, and a wall clock may be wrong. */
  readonly endsAt: Revision;
}

/** The part of the schema set that is about indexes. */
export interface IndexCatalog {
  /** Rises with each change. */
  readonly epoch: number;
  /** The indexes of each kind are sorted by name. The member is absent until the first index is created. */
  readonly indexes?: readonly IndexDefinition[];
  /** Present from the switch of a conversion until its end. */
  readonly switched?: IndexSwitch | undefined;
}

export function isTextIndex({ ordersTimes }: IndexDefinition): boolean {
  return ordersTimes !== true;
}

/** The indexes that users see: the text indexes before the switch, and otherwise the others. */
export function indexesInService(set: IndexCatalog | null): readonly IndexDefinition[] {
  const indexes = set?.indexes ?? [];
  const usesText = awaitsSwitch(set);
  return indexes.filter((each) => isTextIndex(each) === usesText);
}

/** The read timestamp from which queries order times. `hasVersion` is true from cluster version 22 on. */
export function ordersTimesFrom(set: IndexCatalog | null, hasVersion: boolean): Revision {
  if (awaitsSwitch(set)) return Infinity;
  return set?.switched?.revision ?? (hasVersion || set?.indexes?.[0] !== undefined ? 0 : Infinity);
}

/** Gives a new index the kind of the indexes in service. */
export function kindOfNewIndex(set: IndexCatalog | null, hasVersion: boolean): Pick<IndexDefinition, 'ordersTimes'> {
  return ordersTimesFrom(set, hasVersion) === Infinity ? {} : { ordersTimes: true };
}

export function successorOf(set: IndexCatalog | null, { name }: IndexDefinition): IndexDefinition | undefined {
  return set?.indexes?.find((each) => each.name === name && !isTextIndex(each));
}

export function hasConversionLeft(set: IndexCatalog | null): boolean {
  return awaitsSwitch(set) || set?.switched !== undefined;
}

/**
 * Returns the set after the next step, or null if no step is due. `wholeFrom` has the revision of each index that is
 * ready in all partitions, by id (rule switch-after-successors).
 */
export function converted<T extends IndexCatalog>(
  set: T | null,
  wholeFrom: ReadonlyMap<number, Revision>,
  now: Revision,
  windowMs: number,
): T | null {
  if (set === null || !hasConversionLeft(set)) return null;
  const { epoch, indexes = [], switched } = set;
  const successors = indexes.filter((each) => !isTextIndex(each));
  if (switched !== undefined)
    return now < switched.endsAt ? null : { ...set, epoch: epoch + 1, indexes: successors, switched: undefined };
  const added = indexes
    .filter((each) => successorOf(set, each) === undefined)
    .map((each, i): IndexDefinition => ({ ...each, id: epoch + 1 + i, ordersTimes: true }));
  if (added.length > 0) return { ...set, epoch: epoch + added.length, indexes: [...indexes, ...added].sort(byName) };
  const revision = Math.max(...successors.map(({ id }) => wholeFrom.get(id) ?? Infinity));
  if (revision === Infinity) return null;
  return { ...set, epoch: epoch + 1, switched: { revision, endsAt: now + windowMs * REVISIONS_PER_MS } };
}

function awaitsSwitch(set: IndexCatalog | null): boolean {
  return set?.switched === undefined && set?.indexes?.some(isTextIndex) === true;
}

function byName(a: IndexDefinition, b: IndexDefinition): number {
  return a.name === b.name ? a.id - b.id : a.name < b.name ? -1 : 1;
}
