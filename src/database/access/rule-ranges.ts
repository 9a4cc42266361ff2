// Translates between the rules of a role and key ranges.

import { isUtf8 } from 'node:buffer';
import { compareBytes } from '../../base/bytes.ts';
import { immediateSuccessor, prefixRange, successorOfPrefix, type KeyRange } from '../../base/key-ranges.ts';
import { decodeBound, type KeyRight, type KeyRule } from '../../base/roles.ts';

export function rangeOfRule(rule: KeyRule): KeyRange {
  if ('start' in rule) return { startKey: decodeBound(rule.start), endKey: decodeBound(rule.end) };
  if (!('key' in rule)) return prefixRange(rule.prefix);
  const startKey = Buffer.from(rule.key);
  return { startKey, endKey: immediateSuccessor(startKey) };
}

/** Prefers a rule for a key or a prefix, which mirrors of earlier releases understand too. */
export function ruleOfRange(startKey: Uint8Array, endKey: Uint8Array, rights: readonly KeyRight[]): KeyRule {
  const endsAt = (key: Uint8Array | null): boolean => key !== null && compareBytes(key, endKey) === 0;
  if (isUtf8(startKey)) {
    const text = Buffer.from(startKey).toString();
    if (endsAt(immediateSuccessor(startKey))) return { key: text, rights };
    if (endsAt(successorOfPrefix(startKey))) return { prefix: text, rights };
  }
  return { start: encodeBound(startKey), end: encodeBound(endKey), rights };
}

function encodeBound(key: Uint8Array): string {
  const escaped = (byte: string): string => `%${Buffer.from(byte, 'latin1').toString('hex').toUpperCase()}`;
  const bytes = Buffer.from(key).toString('latin1');
  return bytes.replace(/[^ -~]|%/g, escaped);
}
