import { MAX_TTL_SECONDS } from '../../base/times.ts';
import type { RequestFields } from '../../encoding/codec/client-protocol.ts';
import { storedType } from '../../encoding/codec/stored-type.ts';
import { applyChange, staleRowsOf } from './apply-change.ts';
import { needsWrite, ONE_KEY, REVISION_ANSWER, type CommandSpec } from './command-spec.ts';
import { isNever, NEVER, type Put, type Retry } from './command.ts';
import { conditionFields, conditionOf, failureOf } from './condition.ts';
import { copyValue, endOf } from './content.ts';
import { copyKey, type Key } from './key.ts';
import { NOT_HERE } from './state.ts';
import { keyProblem, valueProblem } from './write-limits.ts';

export const PUT_SPEC: CommandSpec<Put, Pick<RequestFields, 'put'>> = {
  ...ONE_KEY,
  ...REVISION_ANSWER,
  isLong: false,
  addsData: () => true,
  rights: needsWrite,
  bytes: ({ key, value }) => key.bytes.length + value.length,
  own: (put) => ({ ...put, key: copyKey(put.key), value: copyValue(put.value) }),
  validate: ({ key, value }, limits) => keyProblem(key) ?? valueProblem(value.length, limits.maxValueBytes),
  readsValue: () => false,

  evaluate(put, state, _limits, revision, rows) {
    const { key, condition, expiry } = put;
    // A plain put is a blind write: it does not look at the key, unless an index covers it.
    const version = condition !== null || !isNever(expiry) ? state.read(key) : null;
    if (condition !== null) {
      if (version === NOT_HERE) return 'needs-fetch';
      const failure = failureOf(condition, version, state);
      if (failure !== null) return failure;
    }
    const violation = state.violation(key, put);
    if (violation !== null) return violation;
    const expiresAt = endOf(expiry, revision, state);
    applyChange(rows, state, key, put, expiresAt, staleRowsOf(key, version), revision);
    return { revision };
  },

  encode(put) {
    const { value, contentType } = put;
    const { ttlSeconds, expiresAtMs } = put.expiry;
    const key = put.key.bytes;
    const condition = conditionFields(put.condition);
    // Such a ttl came as `ttl_seconds`, and the leader takes it only in that field.
    if (ttlSeconds > MAX_TTL_SECONDS) return { put: { key, value, contentType, ttlSeconds, expiresAtMs, condition } };
    return { put: { key, value, contentType, fractionalTtlSeconds: ttlSeconds, expiresAtMs, condition } };
  },
};

/** A put of JSON without conditions, which nearly all writes are. */
export function plainPut(
  key: Key,
  value: Uint8Array,
  retry: Retry | null = null,
  ttlSeconds = 0,
): Put & { readonly condition: null } {
  const expiry = ttlSeconds === 0 ? NEVER : { ttlSeconds, expiresAtMs: 0 };
  if (retry === null) return { kind: 'put', key, value, contentType: '', expiry, condition: null };
  return { kind: 'put', key, value, contentType: '', expiry, condition: null, retry };
}

export function isPlainPut({ contentType, expiry, condition }: Put): boolean {
  return contentType === '' && isNever(expiry) && condition === null;
}

/** Decodes a put. The caller has hashed its `key`. */
export function putOf(key: Key, fields: NonNullable<RequestFields['put']>): Put {
  const { contentType, fractionalTtlSeconds, ttlSeconds, expiresAtMs, condition } = fields;
  const value = fields.value ?? new Uint8Array(0);
  return {
    kind: 'put',
    key,
    value,
    contentType: storedType(contentType, value),
    expiry: { ttlSeconds: fractionalTtlSeconds || ttlSeconds || 0, expiresAtMs: expiresAtMs ?? 0 },
    condition: conditionOf(condition),
  };
}
