import type { RequestFields } from '../../encoding/codec/client-protocol.ts';
import { applyChange, staleRowsOf } from './apply-change.ts';
import { needsReadAndWrite, needsWrite, ONE_KEY, type CommandSpec } from './command-spec.ts';
import type { Delete } from './command.ts';
import { conditionFields } from './condition.ts';
import { conditionFailure, hasFilter } from './filter-condition.ts';
import { copyKey } from './key.ts';
import { NOT_HERE } from './state.ts';
import { keyProblem } from './write-limits.ts';

export const DELETE_SPEC: CommandSpec<Delete, Pick<RequestFields, 'delete'>> = {
  ...ONE_KEY,
  isLong: false,
  addsData: () => false,
  rights: (deletion, user) => (hasFilter(deletion) ? needsReadAndWrite(deletion, user) : needsWrite(deletion, user)),
  bytes: ({ key, condition }) => key.bytes.length + (condition?.orFilter?.length ?? 0),
  own: (deletion) => ({ ...deletion, key: copyKey(deletion.key) }),
  validate: ({ key }) => keyProblem(key),
  readsValue: hasFilter,

  evaluate(deletion, state, _limits, revision, rows) {
    const { key } = deletion;
    const version = state.read(key);
    if (version === NOT_HERE) return 'needs-fetch';
    const failure = conditionFailure(deletion, version, state);
    if (failure !== null) return failure;
    if (version === null) return { revision: state.revision, deleted: false };
    applyChange(rows, state, key, null, 0, staleRowsOf(key, version), revision);
    return { revision, deleted: true };
  },

  encode: ({ key, condition }) => ({ delete: { key: key.bytes, condition: conditionFields(condition) } }),
  encodeAnswer: ({ revision, deleted = false }, id) => ({ id, delete: { revision, deleted } }),
  decodeAnswer: (_, { delete: fields }) =>
    fields ? { revision: fields.revision ?? 0, deleted: fields.deleted ?? false } : null,
  plainAnswer: (_, revision) => ({ revision, deleted: true }),
  isPlainAnswer: ({ deleted }) => deleted === true,
};
