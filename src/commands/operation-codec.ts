import { wire, type RequestFields } from '../codec/client-protocol.js';
import { MAX_TTL_SECONDS, type Condition, type Delete, type Patch, type Put } from './command.js';
import type { Key } from './key.js';

// Operations on one key as messages of proto/client.proto.

type OperationFields = Pick<RequestFields, 'put' | 'delete' | 'patch'>;
export type ConditionFields = NonNullable<NonNullable<RequestFields['put']>['condition']>;

const NO_BYTES = new Uint8Array(0);

export function operationFields(operation: Put | Delete | Patch): OperationFields {
  const key = operation.key.bytes;
  const condition = conditionFields(operation.condition);
  if (operation.kind === 'delete') return { delete: { key, condition } };
  if (operation.kind === 'patch') {
    const { patch, expiry } = operation;
    const format = operation.format === 'merge' ? wire.PatchFormat.MERGE : wire.PatchFormat.JSON;
    return { patch: { key, patch, format, ttlSeconds: expiry?.ttlSeconds ?? null, condition } };
  }
  const { value, contentType, expiry } = operation;
  const { ttlSeconds, expiresAtMs } = expiry;
  // Such a ttl came as `ttl_seconds`, and the leader takes it only in that field.
  if (ttlSeconds > MAX_TTL_SECONDS) return { put: { key, value, contentType, ttlSeconds, expiresAtMs, condition } };
  return { put: { key, value, contentType, fractionalTtlSeconds: ttlSeconds, expiresAtMs, condition } };
}

function conditionFields(condition: Condition | null): ConditionFields | null {
  if (condition === null) return null;
  // An empty list would arrive as no list at all. This condition holds for no key either.
  if (condition.revisions?.length === 0) return { exists: true, absent: true };
  const { revisions = [], exists = false, absent = false, unchangedSince = 0 } = condition;
  return { revisions: [...revisions], exists, absent, unchangedSince };
}

/** JSON is stored without a content type. Clients may name it all the same. */
export function storedType(contentType: string | null | undefined): string {
  return !contentType || contentType === 'application/json' ? '' : contentType;
}

/** `key` is that of the fields, with its partition. */
export function putOf(key: Key, fields: NonNullable<RequestFields['put']>): Put {
  const { value, contentType, fractionalTtlSeconds, ttlSeconds, expiresAtMs, condition } = fields;
  return {
    kind: 'put',
    key,
    value: value ?? NO_BYTES,
    contentType: storedType(contentType),
    expiry: { ttlSeconds: fractionalTtlSeconds || ttlSeconds || 0, expiresAtMs: expiresAtMs ?? 0 },
    condition: conditionOf(condition),
  };
}

/** As `putOf`. */
export function patchOf(key: Key, fields: NonNullable<RequestFields['patch']>): Patch {
  const { patch, format, ttlSeconds, condition } = fields;
  return {
    kind: 'patch',
    key,
    format: format === wire.PatchFormat.JSON ? 'json' : 'merge',
    patch: patch ?? NO_BYTES,
    expiry: typeof ttlSeconds === 'number' ? { ttlSeconds, expiresAtMs: 0 } : null,
    condition: conditionOf(condition),
  };
}

export function conditionOf(fields: ConditionFields | null | undefined): Condition | null {
  if (!fields) return null;
  const revisions = fields.revisions ?? [];
  return {
    ...(revisions.length > 0 ? { revisions } : {}),
    ...(fields.exists ? { exists: true as const } : {}),
    ...(fields.absent ? { absent: true as const } : {}),
    ...(fields.unchangedSince ? { unchangedSince: fields.unchangedSince } : {}),
  };
}
