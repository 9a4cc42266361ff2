// An append increments a counter, and puts a value under a prefix and the new number. Its key is known only when the
// leader evaluates it, so no intent could lock that key. The counters and prefixes of a transaction therefore share a
// hash tag, whose partition is the primary partition, also after any split. The entry that commits the transaction
// takes the numbers, so they follow the order of the entries, and an abort takes none (rule appends-have-no-gaps).

import { APPENDED_DIGITS, appendedKey, appendedRange } from '../../base/appended-key.ts';
import { decodeText } from '../../base/decode-text.ts';
import { CairnError, invalidRequest } from '../../base/errors.ts';
import { etcdKindOf, reachesEtcdKeys } from '../../base/etcd-keys.ts';
import { xxHash32 } from '../../base/hash.ts';
import { successorOfPrefix, type KeyRange } from '../../base/key-ranges.ts';
import { keyInQuotes, rangeText } from '../../base/key-text.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { hashTagOf, partitionOfRange } from '../../base/placement.ts';
import { safeIntegerOf } from '../../encoding/json/decimal.ts';
import { JsonText } from '../../encoding/json/json-text.ts';
import { needsWrite, type OperationFields, type OperationSpec } from './command-spec.ts';
import type { Append, Txn } from './command.ts';
import type { Content } from './content.ts';
import { BY_KEY_BYTES, copyKey, HashedKey, type Key } from './key.ts';
import { PUT_SPEC } from './put.ts';
import { comparedRanges } from './range-compare.ts';
import { keyLengthProblem, keyProblem } from './write-limits.ts';

const NO_APPENDS: readonly Append[] = [];
const ETCD_TAG = Buffer.from('etcd');

export const APPEND: OperationSpec<Append, OperationFields> = {
  rights: (append, user) => needsWrite(append, user) ?? user.rangeRefusal('write', prefixRangeOf(append)),
  bytes: ({ key, put }) => key.bytes.length + PUT_SPEC.bytes(put),
  own: ({ kind, key, put }) => ({ kind, key: copyKey(key), put: PUT_SPEC.own(put) }),
  validate: (append, limits) =>
    keyProblem(append.key) ??
    keyLengthProblem(append.put.key.bytes.length + APPENDED_DIGITS) ??
    PUT_SPEC.validate(append.put, limits) ??
    counterProblem(append),
  readsValue: () => true,
  encode: ({ key, put }) => ({ append: { counter: key.bytes, ...PUT_SPEC.encode(put) } }),
};

function counterProblem({ key, put }: Append): CairnError | null {
  const prefix = put.key.bytes;
  if (!hasTag(prefix, hashTagOf(key.bytes))) {
    return invalidRequest(
      `the prefix ${keyInQuotes(prefix)} and the counter ${keyInQuotes(key.bytes)} need the same hash tag, ` +
        'such as {7} in "room:{7}:message:" and "room:{7}:last"',
    );
  }
  const isNumbered =
    key.bytes.length === prefix.length + APPENDED_DIGITS &&
    BY_KEY_BYTES.isSame(key.bytes, appendedKey(prefix, Number(decodeText(key.bytes, 'latin1', prefix.length))));
  return isNumbered ? invalidRequest('the counter of an append cannot be one of its numbered keys') : null;
}

/** Allocates nothing for a transaction without an append. */
export function appendsOf({ success, failure }: Txn): readonly Append[] {
  const isAppend = (operation: Txn['success'][number]): operation is Append => operation.kind === 'append';
  return success.some(isAppend) || failure.some(isAppend) ? [...success, ...failure].filter(isAppend) : NO_APPENDS;
}

/** The partition that must be the primary partition because of the transaction's appends, or null. */
export function appendPartitionOf(txn: Txn): number | null {
  return bugPlanted('txn-append-in-intent') ? null : (appendsOf(txn)[0]?.key.partition ?? null);
}

export function prefixRangeOf({ put }: Append): KeyRange {
  return { startKey: put.key.bytes, endKey: successorOfPrefix(put.key.bytes) };
}

/** The keys that the append may write, apart from its counter. */
export function numberedRangeOf({ put }: Append): KeyRange {
  return appendedRange(put.key.bytes);
}

/** Returns the counter's next number. The error does not quote the counter, because an append needs no read right. */
export function nextNumber({ key }: Append, counter: Content | null): number {
  if (counter === null) return 1;
  const text = counter.contentType === '' ? new JsonText(counter.value, 0) : null;
  const last = text?.isNumber(0) === true ? safeIntegerOf(text.source(0)) : null;
  if (last !== null && last >= 0 && last < Number.MAX_SAFE_INTEGER) return last + 1;
  const problem = `the counter ${keyInQuotes(key.bytes)} is not a whole number from 0 to 2^53 - 2`;
  throw new CairnError('patch_failed', `cannot append: ${problem}`);
}

export function numberedKey({ key: counter, put }: Append, number: number): Key {
  const bytes = appendedKey(put.key.bytes, number);
  return new HashedKey(bytes, xxHash32(bytes, 0, bytes.length), counter.partition);
}

export function keyIsTaken({ key: counter }: Append, key: Key): CairnError {
  const problem = `cannot append: the key ${keyInQuotes(key.bytes)} exists, so nothing was written`;
  const remedy = `The counter ${keyInQuotes(counter.bytes)} is behind its keys: set it to their highest number`;
  return new CairnError('patch_failed', `${problem}. ${remedy}`);
}

/** Whether a transaction with this append also has keys or ranges without the append's hash tag. */
export function leavesTagOf({ key: counter }: Append, txn: Txn, keys: readonly Key[]): boolean {
  const tag = hashTagOf(counter.bytes);
  const isOutside = ({ startKey, endKey }: KeyRange): boolean =>
    !hasTag(startKey, tag) || partitionOfRange(startKey, endKey, 1) === -1;
  return tag !== null && (keys.some(({ bytes }) => !hasTag(bytes, tag)) || comparedRanges(txn).some(isOutside));
}

/**
 * Returns an error if a transaction with valid appends could need two primary partitions. Only hash tags count, so that
 * a transaction which works today still works after a split.
 */
export function primaryProblem(appends: readonly Append[], txn: Txn, keys: readonly Key[]): CairnError | null {
  const counter = appends[0]!.key.bytes;
  const tag = hashTagOf(counter);
  const other = appends.find(({ key }) => !hasTag(key.bytes, tag));
  if (other !== undefined) {
    const counters = `${keyInQuotes(counter)} and ${keyInQuotes(other.key.bytes)}`;
    return invalidRequest(`all appends of a transaction need the same hash tag, but the counters ${counters} differ`);
  }
  if (hasTag(counter, ETCD_TAG)) return null;
  const remedy = 'or give the append the hash tag {etcd}';
  const key = keys.find(({ bytes }) => etcdKindOf(bytes) !== null);
  if (key !== undefined) {
    const problem = `a transaction with an append cannot use the etcd key ${keyInQuotes(key.bytes)}`;
    return invalidRequest(`${problem}; use two transactions, ${remedy}`);
  }
  const range = comparedRanges(txn).find(reachesEtcdKeys);
  if (range === undefined) return null;
  const problem = `a transaction with an append cannot depend on the range of ${rangeText(range)}`;
  return invalidRequest(`${problem}, which may have etcd keys; narrow the range with a prefix, ${remedy}`);
}

function hasTag(key: Uint8Array, tag: Uint8Array | null): boolean {
  const own = hashTagOf(key);
  return tag !== null && own !== null && BY_KEY_BYTES.isSame(tag, own);
}
