import { compareBytes, compareRanges } from '../../base/bytes.ts';
import { disjoint, type KeyRange } from '../../base/key-ranges.ts';
import { RateLimit } from './rate-limits.ts';
import { rangeOfRule } from './rule-ranges.ts';
import type { ClusterRight, KeyRight, Role } from '../../base/roles.ts';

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
    // Adjacent ranges are joined, so a range that spans two neighbouring prefixes is allowed.
    const rangesOf = (right: KeyRight): KeyRange[] =>
      disjoint(rules.flatMap((rule) => ('cluster' in rule || !rule.rights.includes(right) ? [] : [rangeOfRule(rule)])));
    this.#ranges = { read: rangesOf('read'), write: rangesOf('write') };
    const limits = roles.flatMap(({ rateLimit }) => (rateLimit === undefined ? [] : [RateLimit.parse(rateLimit)]));
    this.rateLimit = limits.sort((a, b) => b.perMs - a.perMs)[0] ?? null;
    this.#cluster = new Set(rules.flatMap((rule) => ('cluster' in rule ? rule.cluster : [])));
  }

  allowsKey(right: KeyRight, bytes: Uint8Array, start: number, length: number): boolean {
    for (const { startKey, endKey } of this.#ranges[right]) {
      if (compareRanges(bytes, start, length, startKey, 0, startKey.length) < 0) return false;
      if (endKey === null || compareRanges(bytes, start, length, endKey, 0, endKey.length) < 0) return true;
    }
    return false;
  }

  allowsRange(right: KeyRight, { startKey, endKey }: KeyRange): boolean {
    return this.#ranges[right].some(
      (range) =>
        compareBytes(range.startKey, startKey) <= 0 &&
        (range.endKey === null || (endKey !== null && compareBytes(endKey, range.endKey) <= 0)),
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
