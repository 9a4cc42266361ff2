// One action of a user is often many changes. Each key of a deleted prefix has a revision of its
// own, and so has each partition of a batch. The history does not say which changes belong
// together. So a step of the time line takes changes of one kind that follow each other closely,
// and each key only once.

export interface Mark {
  readonly revision: number;
  readonly kind: 'put' | 'delete' | 'expire';
  readonly key: string;
}

const REVISIONS_PER_MS = 4096;
/**
 * A longer pause ends a step. A prefix is deleted in rounds, each of which waits for its commit.
 */
const PAUSE_MS = { put: 100, delete: 1_000, expire: 1_000 };

/**
 * The moment before the last step that `at` shows. Null: there is none. `marks`: the oldest first.
 */
export function momentBefore(marks: readonly Mark[], at: number | undefined): number | null {
  const last = marks.findLastIndex(({ revision }) => revision <= (at ?? Infinity));
  return last === -1 ? null : endOfStep(marks, last, -1) - 1;
}

/** The moment after the first step that `at` does not show. Undefined: that is the present. */
export function momentAfter(marks: readonly Mark[], at: number): number | undefined {
  const first = marks.findIndex(({ revision }) => revision > at);
  const end = first === -1 ? undefined : endOfStep(marks, first, 1);
  return end === marks.at(-1)?.revision ? undefined : end;
}

/** The revision at the other end of the step that has `marks[start]` at one end. */
function endOfStep(marks: readonly Mark[], start: number, direction: 1 | -1): number {
  const { kind } = marks[start]!;
  const keys = new Set<string>();
  let end = marks[start]!.revision;
  for (let i = start; i >= 0 && i < marks.length; i += direction) {
    const mark = marks[i]!;
    // The changes of one revision are one transaction.
    if (mark.revision !== end) {
      if (keys.has(mark.key) || Math.abs(mark.revision - end) > PAUSE_MS[kind] * REVISIONS_PER_MS) break;
      // What programs write while a prefix is deleted does not split the deletion.
      if (mark.kind !== kind && kind !== 'delete') break;
      if (mark.kind === kind) end = mark.revision;
    }
    keys.add(mark.key);
  }
  return end;
}
