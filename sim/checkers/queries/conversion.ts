import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { IndexDefinition } from '../../../src/database/commands/index-rows.ts';
import { InvariantViolation } from '../invariant-violation.ts';
import type { StoredSet } from './index-rows.ts';

const RULE = 'switch-after-successors';
/** The leader reads its clock before the entry of the switch gets its revision. */
const APPEND_MS = 100;

/**
 * Checks rule switch-after-successors against the committed schema sets, oldest first. For each partition, `readyAt`
 * has the revision at which each index became ready, by id.
 */
export function checkConversion(
  sets: readonly StoredSet[],
  readyAt: readonly ReadonlyMap<number, number>[],
  historyWindowMs: number,
): void {
  let switchedAt = Infinity;
  for (const [i, set] of sets.entries()) {
    const before = sets[i - 1];
    const isSwitch = set.switched !== undefined && before?.switched === undefined;
    if (isSwitch) switchedAt = set.revision;
    const isRemovalDue = (set.revision - switchedAt) / REVISIONS_PER_MS >= historyWindowMs - APPEND_MS;
    const problem =
      (isSwitch ? switchProblem(set, readyAt) : null) ?? (isRemovalDue ? null : removalProblem(before, set));
    if (problem !== null) throw new InvariantViolation(RULE, `the schema set ${set.epoch} @${set.revision} ${problem}`);
  }
}

function switchProblem(set: StoredSet, readyAt: readonly ReadonlyMap<number, number>[]): string | null {
  const { revision } = set.switched!;
  for (const { name } of textIndexesOf(set)) {
    const id = successorNamed(set, name)?.id;
    const partition = readyAt.findIndex((revisions) => (revisions.get(id ?? -1) ?? Infinity) > revision);
    if (partition >= 0) return `switches @${revision}, when partition ${partition} had no whole successor of ${name}`;
  }
  return null;
}

/** A user's removal takes the successor too. */
function removalProblem(before: StoredSet | undefined, set: StoredSet): string | null {
  const kept = new Set(textIndexesOf(set).map(({ id }) => id));
  const removed = textIndexesOf(before).find(({ id, name }) => !kept.has(id) && successorNamed(set, name));
  return removed ? `lacks the text index ${removed.name}, although no history window has passed since a switch` : null;
}

function textIndexesOf(set: StoredSet | undefined): IndexDefinition[] {
  return set?.indexes?.filter(({ ordersTimes }) => !ordersTimes) ?? [];
}

function successorNamed({ indexes }: StoredSet, name: string): IndexDefinition | undefined {
  return indexes?.find((each) => each.name === name && each.ordersTimes);
}
