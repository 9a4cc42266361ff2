// `updateOne` as a command. The leader of its home partition runs the call (service/update-one-calls.ts), and only the
// call's steps are evaluated to rows.

import { copyBytes } from '../../base/bytes.ts';
import { expiryMsOf } from '../../base/clock-steps.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { prefixRange } from '../../base/key-ranges.ts';
import { keyInQuotes } from '../../base/key-text.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';
import { needsReadAndWrite, type CommandSpec } from './command-spec.ts';
import type { Command, UpdateOne } from './command.ts';
import { contentOf, copyValue } from './content.ts';
import type { Key } from './key.ts';
import { writePatched } from './patch.ts';
import { NOT_HERE } from './state.ts';
import { storedVersionOf } from './txn-codec.ts';
import { keyProblem, valueProblem } from './write-limits.ts';

/** The answer of a step omits a larger value, so that it always fits into the record of a session. */
const MAX_RECORDED_VALUE_BYTES = 56 << 10;

export const UPDATE_ONE_SPEC: CommandSpec<UpdateOne> = {
  feature: () => 'update-one',
  isLong: true,
  addsData: () => true,
  keys: (command) => (writesKey(command) ? [placeOf(command), command.step!.key!] : [placeOf(command)]),
  partition: (command) => placeOf(command).partition,
  submit: (command, route, done) => route.write(placeOf(command).partition, command, done),
  bytes: ({ request, step }) => request.json.length + (step?.key?.bytes.length ?? 0),
  own: (command) => command,
  readsValue: () => true,

  rights({ request, step }, user) {
    const range = prefixRange(request.query.prefix);
    const refusal = user.rangeRefusal('read', range) ?? user.rangeRefusal('write', range);
    return refusal ?? (step?.key ? needsReadAndWrite({ key: step.key }, user) : null);
  },

  validate: ({ request, step }, limits) =>
    valueProblem(request.change.patch.length, limits.maxValueBytes, 'patch') ??
    (step?.key ? keyProblem(step.key) : null),

  evaluate(command, state, limits, revision, rows) {
    const key = command.step?.key;
    if (!key) return { revision: state.revision };
    if (!writesKey(command)) return { revision: state.revision, key: key.bytes };
    const version = state.read(key);
    if (version === NOT_HERE) return 'needs-fetch';
    const { matcher, change } = command.request;
    const lost = { revision: state.revision, key: key.bytes, succeeded: false };
    if (version === null) return lost;
    const { value, contentType } = contentOf(version);
    const budget = new WorkBudget();
    budget.allowFor(value.length);
    try {
      if (contentType !== '' || !budget.run(() => matcher.matches(value, 0, value.length))) return lost;
      const after = writePatched({ key, condition: null, ...change }, version, budget, {
        state,
        limits,
        revision,
        rows,
      });
      if (after.value.length > MAX_RECORDED_VALUE_BYTES) return { revision, key: key.bytes, succeeded: true };
      const expiresAtMs = expiryMsOf(state.clockSteps, after.expiresAt, revision);
      return {
        revision,
        key: key.bytes,
        succeeded: true,
        found: { value: copyValue(after.value), contentType, revision, expiresAtMs },
      };
    } catch (error) {
      return ofKey(errorOrThrow(error), key);
    }
  },

  encode: ({ request, step }) => ({
    updateOne: { json: request.json, step: step && { key: step.key?.bytes ?? null, isAtKey: step.isAtKey } },
  }),
  encodeAnswer: ({ revision, key = null, succeeded = null, found = null }, id) => ({
    id,
    updateOne: { revision, key, succeeded, found },
  }),
  decodeAnswer(_, { updateOne }) {
    if (!updateOne) return null;
    const { revision, key, succeeded, found } = updateOne;
    return {
      revision: revision ?? 0,
      ...(key?.length && { key: copyBytes(key) }),
      ...(typeof succeeded === 'boolean' && { succeeded }),
      ...(found && { found: storedVersionOf(found, copyBytes) }),
    };
  },
  plainAnswer: (_, revision) => ({ revision }),
  isPlainAnswer: () => false,
};

/** Whether the command is a whole call, which becomes no entry itself. */
export function isUpdateOneCall(command: Command): command is UpdateOne & { readonly step: null } {
  return command.kind === 'updateOne' && command.step === null;
}

/** The key whose partition executes and records the command. */
function placeOf({ home, step }: UpdateOne): Key {
  return (step?.isAtKey === true ? step.key : null) ?? home;
}

function writesKey(command: UpdateOne): boolean {
  return command.step?.key?.partition === placeOf(command).partition;
}

/** The caller has not named the key, so the error names it. */
function ofKey({ code, message, extra }: CairnError, { bytes }: Key): CairnError {
  return new CairnError(code, `the first match ${keyInQuotes(bytes)} cannot be updated: ${message}`, {
    extra: { ...extra, key: Buffer.from(bytes).toString('utf8') },
  });
}
