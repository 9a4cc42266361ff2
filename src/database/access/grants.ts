import { compareBytes, compareRanges } from '../../base/bytes.js';
import { successorOfPrefix } from '../../base/key-ranges.js';
import { keyAfter } from '../reads/user-keys.js';
import { RateLimit } from './rate-limits.js';
import type { ClusterRight, KeyRight, Role } from '../../base/roles.js';

/** Keys in [start, end) in byte order. `end` null: to the end. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array | null;
}

/** All that the roles of a user allow together. */
export class Grants {
  readonly roles: readonly Role[];
  /** The ranges are sorted by key, and neither overlap nor touch. */
  readonly #ranges: Readonly<Record<KeyRight, readonly KeyRange[]>>;
  readonly #cluster: ReadonlySet<ClusterRight>;
  /** The highest limit among the roles, or null if no role has a limit. */
  readonly rateLimit: RateLimit | null;

  constructor(roles: readonly Role[]) {
    this.roles = roles;
    const rules = roles.flatMap(({ allow }) => allow);
    const rangesOf = (right: KeyRight): KeyRange[] =>
      joined(
        rules.flatMap((rule) => {
          if ('cluster' in rule || !rule.rights.includes(right)) return [];
          const start = Buffer.from('key' in rule ? rule.key : rule.prefix);
          return [{ start, end: 'key' in rule ? keyAfter(start) : successorOfPrefix(start) }];
        }),
      );
    this.#ranges = { read: rangesOf('read'), write: rangesOf('write') };
    const limits = roles.flatMap(({ rateLimit }) => (rateLimit === undefined ? [] : [RateLimit.parse(rateLimit)]));
    this.rateLimit = limits.sort((a, b) => b.perMs - a.perMs)[0] ?? null;
    this.#cluster = new Set(rules.flatMap((rule) => ('cluster' in rule ? rule.cluster : [])));
  }

  allowsKey(right: KeyRight, bytes: Uint8Array, start: number, length: number): boolean {
    for (const range of this.#ranges[right]) {
      if (compareRanges(bytes, start, length, range.start, 0, range.start.length) < 0) return false;
      if (range.end === null || compareRanges(bytes, start, length, range.end, 0, range.end.length) < 0) return true;
    }
    return false;
  }

  allowsRange(right: KeyRight, { start, end }: KeyRange): boolean {
    return this.#ranges[right].some(
      (range) =>
        compareBytes(range.start, start) <= 0 &&
        (range.end === null || (end !== null && compareBytes(end, range.end) <= 0)),
    );
  }

  /** The ranges are sorted by key, and neither overlap nor touch. */
  rangesOf(right: KeyRight): readonly KeyRange[] {
    return this.#ranges[right];
  }

  allowsCluster(right: ClusterRight): boolean {
    return this.#cluster.has(right) || this.#cluster.has('admin');
  }
}

/** Joins ranges that touch. So a range over two prefixes that are neighbours is allowed. */
function joined(ranges: KeyRange[]): KeyRange[] {
  const result: KeyRange[] = [];
  for (const range of ranges.sort((a, b) => compareBytes(a.start, b.start))) {
    const last = result.at(-1);
    if (last === undefined || (last.end !== null && compareBytes(last.end, range.start) < 0)) result.push(range);
    else if (last.end !== null && (range.end === null || compareBytes(range.end, last.end) > 0)) {
      result[result.length - 1] = { start: last.start, end: range.end };
    }
  }
  return result;
}
