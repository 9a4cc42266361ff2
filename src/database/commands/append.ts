// An append increments a counter, and puts a value under a prefix and the new number. Its key is known only when the
// leader evaluates it. So all keys of its transaction must share a hash tag: the transaction is then one entry of one
// partition, also after any split, and the numbers follow the order of the entries (rule appends-have-no-gaps).

import { APPENDED_DIGITS, appendedKey } from '../../base/appended-key.ts';
import { decodeText } from '../../base/decode-text.ts';
import { CairnError, invalidRequest } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import { successorOfPrefix, type KeyRange } from '../../base/key-ranges.ts';
import { keyInQuotes } from '../../base/key-text.ts';
import { hashTagOf, partitionOfRange } from '../../base/placement.ts';
import { safeIntegerOf } from '../../encoding/json/decimal.ts';
import { JsonText } from '../../encoding/json/json-text.ts';
import { needsWrite, type OperationFields, type OperationSpec } from './command-spec.ts';
import type { Append, Txn } from './command.ts';
import type { Content } from './content.ts';
import { BY_KEY_BYTES, copyKey, HashedKey, type Key } from './key.ts';
import { PUT_SPEC } from './put.ts';
import { keyLengthProblem, keyProblem } from './write-limits.ts';

const NO_APPENDS: readonly Append[] = [];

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

export function prefixRangeOf({ put }: Append): KeyRange {
  return { startKey: put.key.bytes, endKey: successorOfPrefix(put.key.bytes) };
}

/** The keys that the append may write, apart from its counter. */
export function numberedRangeOf({ put }: Append): KeyRange {
  const prefix = put.key.bytes;
  return { startKey: appendedKey(prefix, 0), endKey: successorOfPrefix(appendedKey(prefix, Number.MAX_SAFE_INTEGER)) };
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

/** Returns an error unless all keys, prefixes and ranges of a transaction with an append have the same hash tag. */
export function hashTagProblem(txn: Txn): CairnError | null {
  const appends = appendsOf(txn);
  if (appends.length === 0) return null;
  const tag = hashTagOf(appends[0]!.key.bytes);
  const differs = (bytes: Uint8Array): boolean => {
    const other = hashTagOf(bytes);
    return tag === null || other === null || !BY_KEY_BYTES.isSame(tag, other);
  };
  for (const compare of txn.compares) {
    const first = compare.target === 'range' ? compare.startKey : compare.key.bytes;
    const leavesTag = compare.target === 'range' && partitionOfRange(first, compare.endKey, 1) === -1;
    if (leavesTag || differs(first)) return otherTag(first);
  }
  const stray = [...txn.success, ...txn.failure, ...appends.map(({ put }) => put)].find(({ key }) =>
    differs(key.bytes),
  );
  return stray === undefined ? null : otherTag(stray.key.bytes);
}

function otherTag(bytes: Uint8Array): CairnError {
  return invalidRequest(
    'all keys, prefixes and ranges of a transaction with an append need the same hash tag, such as {7} in ' +
      `"room:{7}:last" and "room:{7}:message:", but ${keyInQuotes(bytes)} has none or another`,
  );
}
