import { errorOrThrow, invalidRequest, type CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { RequestFields } from '../../encoding/codec/client-protocol.ts';
import { OPEN_BRACE } from '../../encoding/codec/json-scan.ts';
import { parsePatch } from '../../encoding/json/parse-patch.ts';
import { selectsElements } from '../../encoding/json/update/update-path.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { applyChange, staleRowsOf } from './apply-change.ts';
import { needsReadAndWrite, ONE_KEY, REVISION_ANSWER, type CommandSpec } from './command-spec.ts';
import type { Outcome, Patch, TxnOperation } from './command.ts';
import { conditionFields, conditionOf } from './condition.ts';
import { contentOf, copyValue, expiryOf, patchedContent, type Content } from './content.ts';
import { conditionFailure } from './filter-condition.ts';
import { copyKey, type Key } from './key.ts';
import { NOT_HERE, type NeedsFetch, type State, type Version } from './state.ts';
import { keyProblem, valueProblem, type WriteLimits } from './write-limits.ts';

/** In the order of their numbers in proto/client.proto. */
export const PATCH_FORMATS: readonly Patch['format'][] = ['merge', 'json', 'update'];

export const PATCH_SPEC: CommandSpec<Patch, Pick<RequestFields, 'patch'>> = {
  ...ONE_KEY,
  ...REVISION_ANSWER,
  feature: (patch) => (hasSelectors(patch) ? 'array-filters' : patch.format === 'update' ? 'updates' : undefined),
  isLong: true,
  addsData: () => true,
  rights: needsReadAndWrite,
  bytes: ({ key, patch, condition }) => key.bytes.length + patch.length + (condition?.orFilter?.length ?? 0),
  own: (patch) => ({ ...patch, key: copyKey(patch.key), patch: copyValue(patch.patch) }),
  validate: (patch, limits) =>
    keyProblem(patch.key) ?? valueProblem(patch.patch.length, limits.maxValueBytes, 'patch') ?? upsertProblem(patch),
  readsValue: () => true,

  evaluate: evaluatePatch,

  encode: ({ key, patch, format, upsert, expiry, condition }) => ({
    patch: {
      key: key.bytes,
      patch,
      format: PATCH_FORMATS.indexOf(format),
      // An unset flag is left out, so that every release computes the same fingerprint of the request.
      ...(upsert === true && { upsert }),
      ttlSeconds: expiry?.ttlSeconds ?? null,
      condition: conditionFields(condition),
    },
  }),
};

export function evaluatePatch(
  patch: Patch,
  state: State,
  limits: WriteLimits,
  revision: Revision,
  rows: RowWriter,
  budget: WorkBudget = new WorkBudget(),
): Outcome | NeedsFetch {
  const version = state.read(patch.key);
  if (version === NOT_HERE) return 'needs-fetch';
  const failure = conditionFailure(patch, version, state, budget);
  if (failure !== null) return failure;
  try {
    writePatched(patch, version, budget, { state, limits, revision, rows });
    return { revision };
  } catch (error) {
    return errorOrThrow(error);
  }
}

/** Applies the patch to `version`, which `state` has just read, and returns the content that it has written. May throw. */
export function writePatched(
  patch: Patch,
  version: Version | null,
  budget: WorkBudget,
  { state, limits, revision, rows }: { state: State; limits: WriteLimits; revision: Revision; rows: RowWriter },
): Content {
  const { key } = patch;
  const before = version === null ? null : contentOf(version);
  budget.allowFor(Math.max(before?.value.length ?? 0, patch.patch.length));
  const parsed = patch.parsed ?? budget.run(() => parsePatch(patch.format, patch.patch));
  const after = budget.run(() => patchedContent(patch, parsed, before, limits.maxValueBytes));
  // A patch that only renews the expiry leaves the value as it is.
  const violation = after.value === before?.value ? null : state.violation(key, after);
  if (violation !== null) throw violation;
  const expiresAt = expiryOf(after, revision, state);
  const keepsRest = before?.value[0] === OPEN_BRACE && before.expiresAt === expiresAt;
  const value = { ...after, madeBy: keepsRest ? parsed : null };
  applyChange(rows, state, key, value, expiresAt, staleRowsOf(key, version), revision);
  return { value: after.value, contentType: after.contentType, expiry: null, expiresAt };
}

export function hasSelectors(operation: TxnOperation | Patch): boolean {
  return operation.kind === 'patch' && operation.format === 'update' && selectsElements(operation.patch);
}

/** `upsert: false` is rejected too, because a merge patch would create the key despite it. */
export function upsertProblem({ format, upsert }: Pick<Patch, 'format' | 'upsert'>): CairnError | null {
  if (upsert === undefined || format === 'update') return null;
  return invalidRequest(
    'only an update takes upsert, so use `update` in place of `patch`, or a PATCH with the type application/json. ' +
      'A JSON patch never creates its key. A merge patch does, unless a condition such as If-Match: * forbids it',
  );
}

/** Decodes a patch. The caller has hashed its `key`. */
export function patchOf(key: Key, fields: NonNullable<RequestFields['patch']>): Patch {
  const { patch, format, upsert, ttlSeconds, condition } = fields;
  return {
    kind: 'patch',
    key,
    format: PATCH_FORMATS[format ?? 0] ?? 'merge',
    ...(upsert === true && { upsert }),
    patch: patch ?? new Uint8Array(0),
    expiry: typeof ttlSeconds === 'number' ? { ttlSeconds, expiresAtMs: 0 } : null,
    condition: conditionOf(condition),
  };
}
