import { errorOrThrow } from '../../base/errors.js';
import { wire, type RequestFields } from '../../encoding/codec/client-protocol.js';
import { applyChange, staleRowsOf } from './apply-change.js';
import { needsReadAndWrite, ONE_KEY, REVISION_ANSWER, type CommandSpec } from './command-spec.js';
import type { Patch } from './command.js';
import { conditionFields, conditionOf } from './condition.js';
import { contentOf, copyValue, expiryOf, patchedContent } from './content.js';
import { conditionFailure } from './filter-condition.js';
import { copyKey, type Key } from './key.js';
import { NOT_HERE } from './state.js';
import { keyProblem, valueProblem } from './write-limits.js';

export const PATCH_SPEC: CommandSpec<Patch, Pick<RequestFields, 'patch'>> = {
  ...ONE_KEY,
  ...REVISION_ANSWER,
  isLong: true,
  addsData: () => true,
  rights: needsReadAndWrite,
  bytes: ({ key, patch, condition }) => key.bytes.length + patch.length + (condition?.orFilter?.length ?? 0),
  own: (patch) => ({ ...patch, key: copyKey(patch.key), patch: copyValue(patch.patch) }),
  validate: ({ key, patch }, limits) => keyProblem(key) ?? valueProblem(patch.length, limits.maxValueBytes, 'patch'),
  readsValue: () => true,

  evaluate(patch, state, limits, revision, rows) {
    const { key } = patch;
    const version = state.read(key);
    if (version === NOT_HERE) return 'needs-fetch';
    const failure = conditionFailure(patch, version, state);
    if (failure !== null) return failure;
    try {
      const before = version === null ? null : contentOf(version);
      const after = patchedContent(patch, before, limits.maxValueBytes);
      // A patch that only renews the expiry leaves the value as it is.
      const violation = after.value === before?.value ? null : state.violation(key, after);
      if (violation !== null) return violation;
      const expiresAt = expiryOf(after, revision, state);
      applyChange(rows, state, key, after, expiresAt, staleRowsOf(key, version), revision);
      return { revision };
    } catch (error) {
      return errorOrThrow(error);
    }
  },

  encode: ({ key, patch, format, expiry, condition }) => ({
    patch: {
      key: key.bytes,
      patch,
      format: format === 'merge' ? wire.PatchFormat.MERGE : wire.PatchFormat.JSON,
      ttlSeconds: expiry?.ttlSeconds ?? null,
      condition: conditionFields(condition),
    },
  }),
};

/** Decodes a patch. The caller has hashed its `key`. */
export function patchOf(key: Key, fields: NonNullable<RequestFields['patch']>): Patch {
  const { patch, format, ttlSeconds, condition } = fields;
  return {
    kind: 'patch',
    key,
    format: format === wire.PatchFormat.JSON ? 'json' : 'merge',
    patch: patch ?? new Uint8Array(0),
    expiry: typeof ttlSeconds === 'number' ? { ttlSeconds, expiresAtMs: 0 } : null,
    condition: conditionOf(condition),
  };
}
