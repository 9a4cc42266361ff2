import type { Prng } from '../../../sim/prng.ts';
import { spanHas } from '../../../src/database/commands/etcd/validate.ts';
import {
  SORT_ORDER,
  SORT_TARGET,
  type Compare,
  type DeleteRangeRequest,
  type KeySpan,
  type LeaseGrantRequest,
  type LeaseId,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
  type WatchCreateRequest,
} from '../../../src/encoding/codec/etcd-messages.ts';
import type { Fields } from '../../../src/encoding/codec/etcd-protocol.ts';
import { FAR_FUTURE, type RevisionMap } from './revision-map.ts';

export const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

const [EMPTY, ZERO] = [bytes(''), bytes('\0')];
/** Difference "ties in a sorted Range": etcd's sort is stable only up to this number of keys. */
const MAX_KEYS = 12;
const KEY_PARTS = ['a', 'a', 'b', '/', '\0', '\xff', '\xc3\xa9', '\x80', '{x}', '}', '\n'];
const VALUES = [
  '',
  '1',
  '1.0',
  ' 1',
  'null',
  '"\xff"',
  '{"a": [1e2, "\\u0041"]}',
  '{"a":\n1}',
  '{"a":1,"a":2}',
  '{]}',
  '\0',
];
/** The last id is negative for etcd. */
const LEASES = [1n, 255n, 2n ** 53n + 1n, 2n ** 63n - 1n, 2n ** 64n - 1n];
const INVALID_CHANCE = 0.01;

/** Random requests, with etcd's revisions. They use few keys, values and leases, so that they affect each other. */
export class RandomRequests {
  /** No other key is ever written. */
  readonly keys: readonly Buffer[];
  readonly #prng: Prng;
  readonly #revisions: RevisionMap;

  constructor(prng: Prng, revisions: RevisionMap) {
    this.#prng = prng;
    this.#revisions = revisions;
    this.keys = Array.from({ length: prng.between(4, MAX_KEYS) }, () => this.#newKey());
  }

  revision(): number {
    const { first, current } = this.#revisions;
    if (this.#prng.chance(0.1)) return this.#prng.pick([0, -1, FAR_FUTURE]);
    return Math.max(first, current - this.#prng.below(this.#prng.pick([2, 10, 60])));
  }

  lease(): LeaseId {
    return this.#prng.chance(0.05) ? 0n : this.#prng.pick(LEASES);
  }

  /** No lease expires during a test. */
  grant(): LeaseGrantRequest {
    return { ID: this.#prng.pick(LEASES), TTL: this.#prng.pick([3600, 86_400, 9_000_000_000, 9_000_000_001]) };
  }

  range(): RangeRequest {
    const prng = this.#prng;
    const sometimes = (chance: number): number => (prng.chance(chance) ? this.revision() : 0);
    const [sortOrder, sortTarget] = prng.chance(0.5) ? [prng.below(3), prng.below(5)] : [0, 0];
    // Difference "`sort_target` and `limit` without `sort_order`".
    const mayLimit = sortOrder !== SORT_ORDER.none || sortTarget === SORT_TARGET.key;
    return {
      ...this.#span(0.8),
      limit: mayLimit && prng.chance(0.5) ? prng.between(-1, 5) : 0,
      revision: sometimes(0.4),
      sortOrder,
      sortTarget,
      serializable: prng.chance(0.2),
      keysOnly: prng.chance(0.2),
      countOnly: prng.chance(0.1),
      minModRevision: sometimes(0.1),
      maxModRevision: sometimes(0.1),
      minCreateRevision: sometimes(0.1),
      maxCreateRevision: sometimes(0.1),
    };
  }

  put(isInTxn = false): PutRequest {
    const prng = this.#prng;
    const [ignoreValue, ignoreLease] = [prng.chance(0.08), prng.chance(0.08)];
    // Difference "a Put with `ignore_value` whose key and lease are both missing".
    const mayAttach = isInTxn || !ignoreValue;
    return {
      key: this.#key(),
      value: ignoreValue && prng.chance(0.9) ? EMPTY : this.#value(),
      lease: mayAttach && prng.chance(ignoreLease ? 0.1 : 0.3) ? this.lease() : 0n,
      prevKv: prng.chance(0.5),
      ignoreValue,
      ignoreLease,
    };
  }

  deleteRange(): DeleteRangeRequest {
    return { ...this.#span(0.35), prevKv: this.#prng.chance(0.5) };
  }

  txn(depth = 0): TxnRequest {
    const compare = Array.from({ length: this.#prng.pick([0, 1, 1, 1, 2]) }, () => this.#compare() as Compare);
    return { compare, success: this.#branch(depth), failure: this.#branch(depth) };
  }

  watch(): WatchCreateRequest {
    const prng = this.#prng;
    return {
      ...this.#span(0.8),
      startRevision: prng.pick([0, this.#revisions.current + 1, this.revision(), this.revision()]),
      progressNotify: prng.chance(0.2),
      filters: prng.chance(0.4) ? prng.pick([[0], [0], [1], [1], [1, 0], [7]]) : [],
      prevKv: prng.chance(0.6),
      watchId: prng.chance(0.3) ? prng.between(1, 3) : 0,
      fragment: prng.chance(0.2),
    };
  }

  #branch(depth: number): RequestOp[] {
    const branch: RequestOp[] = [];
    for (let left = this.#prng.below(5 - depth); left > 0; left--) {
      const next = this.#operation(depth);
      const overlaps = branch.filter((earlier) => changesPutKey(next, earlier) || changesPutKey(earlier, next));
      const isInvalid = overlaps.every((earlier) => etcdSeesOverlap(earlier, next)) && this.#prng.chance(0.1);
      if (overlaps.length === 0 || isInvalid) branch.push(next);
    }
    return branch;
  }

  #operation(depth: number): RequestOp {
    if (this.#prng.chance(INVALID_CHANCE / 2)) return {};
    if (depth < 2 && this.#prng.chance(0.15)) return { requestTxn: this.txn(depth + 1) };
    if (this.#prng.chance(0.45)) return { requestPut: this.put(true) };
    if (this.#prng.chance(0.3)) return { requestDeleteRange: this.deleteRange() };
    return { requestRange: this.range() };
  }

  #compare(): Fields<Compare> {
    const prng = this.#prng;
    const revision = prng.chance(0.2) ? 0 : this.revision();
    const operands = [
      { version: prng.between(-1, 3) },
      { createRevision: revision },
      { modRevision: revision },
      { value: this.#value() },
      { lease: this.lease() },
    ];
    const target = prng.below(operands.length);
    const operand = prng.chance(0.05) ? prng.pick(operands) : operands[target];
    return { ...this.#span(0.4), result: prng.below(4), target, ...operand };
  }

  #span(rangeChance: number): KeySpan {
    const prng = this.#prng;
    if (!prng.chance(rangeChance)) return { key: this.#key(), rangeEnd: EMPTY };
    const bound = (): Buffer => prng.pick([this.#key(), this.#newKey(), Buffer.concat([this.#key(), ZERO])]);
    if (prng.chance(0.4)) return { key: prng.chance(0.5) ? ZERO : bound(), rangeEnd: ZERO };
    const bounds = [bound(), bound()];
    if (prng.chance(0.9)) bounds.sort((a, b) => a.compare(b));
    return { key: bounds[0]!, rangeEnd: bounds[1]! };
  }

  #key(): Buffer {
    return this.#prng.chance(INVALID_CHANCE) ? EMPTY : this.#prng.pick(this.keys);
  }

  #newKey(): Buffer {
    const key = Array.from({ length: this.#prng.between(1, 3) }, () => this.#prng.pick(KEY_PARTS)).join('');
    return bytes(this.#prng.chance(0.03) ? key.padEnd(4090, 'k') : key);
  }

  /** The large values fill memtables, so that some reads need tables. */
  #value(): Buffer {
    if (this.#prng.chance(0.75)) return bytes(this.#prng.pick(VALUES));
    const value = Buffer.alloc(this.#prng.below(this.#prng.chance(0.15) ? 100_000 : 20));
    this.#prng.fill(value);
    return value;
  }
}

function leavesOf(operation: RequestOp): RequestOp[] {
  const txn = operation.requestTxn;
  return txn ? [...txn.success, ...txn.failure].flatMap(leavesOf) : [operation];
}

/** Whether `changing` puts or deletes a key that `putting` puts. */
function changesPutKey(changing: RequestOp, putting: RequestOp): boolean {
  const keys = leavesOf(putting).flatMap(({ requestPut }) => (requestPut ? [requestPut.key] : []));
  return leavesOf(changing).some(({ requestPut, requestDeleteRange }) => {
    const span = requestPut ? { key: requestPut.key, rangeEnd: EMPTY } : requestDeleteRange;
    return span && keys.some((key) => spanHas(span, key));
  });
}

/** Difference "a Txn that puts and deletes the same key": etcd overlooks two kinds of deletions. */
function etcdSeesOverlap(earlier: RequestOp, later: RequestOp): boolean {
  const deletionsOf = (operation: RequestOp): KeySpan[] =>
    leavesOf(operation).flatMap((each) => each.requestDeleteRange ?? []);
  if (earlier.requestTxn && later.requestTxn && deletionsOf(later).length > 0) return false;
  return ![earlier, later].flatMap(deletionsOf).some(({ rangeEnd }) => ZERO.equals(rangeEnd));
}
