import { compareBytes } from '../../base/bytes.ts';
import { invalidRequest, CairnError } from '../../base/errors.ts';
import { applyChange, dropIfTooLarge, maxChangeBytes, staleRowsOf } from './apply-change.ts';
import type { CommandRoute, CommandSpec } from './command-spec.ts';
import type { Answer, DeleteUnchanged, Done, Outcome } from './command.ts';
import { copyKey, type Key } from './key.ts';
import { partsOf, withSender } from './parts.ts';
import { NOT_HERE } from './state.ts';
import { firstProblem, keyProblem, MAX_BATCH_KEYS, tooManyKeys } from './write-limits.ts';

export const DELETE_UNCHANGED_SPEC: CommandSpec<DeleteUnchanged> = {
  isLong: false,
  addsData: () => false,
  keys: ({ keys }) => keys,
  submit: writeParts,
  rights: ({ keys }, user) => firstProblem(keys, ({ bytes }) => user.keyRefusal('write', bytes)),
  bytes: ({ keys }) => keys.reduce((sum, { bytes }) => sum + bytes.length, 0),
  own: (command) => ({ ...command, keys: command.keys.map(copyKey) }),
  validate: (command) => pageProblem(command, MAX_BATCH_KEYS),
  readsValue: () => false,

  partition({ keys }) {
    const first = keys[0]?.partition ?? -1;
    return keys.every(({ partition }) => partition === first) ? first : -1;
  },

  evaluate({ keys, upTo }, state, limits, revision, rows) {
    rows.reserve(keys.reduce((sum, key) => sum + maxChangeBytes(key, null, false), 0));
    let isKnown = true;
    let deletedCount = 0;
    // It looks at all keys, so that the caller reads all missing ones from disk at once.
    for (const key of keys) {
      if (state.etcd?.kindOf(key) === 'reserved') continue;
      const version = state.read(key);
      if (version === NOT_HERE) isKnown = false;
      if (!isKnown || version === null || version.revision > upTo) continue;
      applyChange(rows, state, key, null, 0, staleRowsOf(key, version), revision);
      deletedCount++;
    }
    if (!isKnown) return 'needs-fetch';
    const problem = dropIfTooLarge(rows, state.indexes, limits.maxEntryBytes);
    return problem ?? { revision: deletedCount > 0 ? revision : state.revision, deletedCount };
  },

  encode: ({ keys, upTo }) => ({ deleteUnchanged: { keys: keys.map(({ bytes }) => bytes), upTo } }),
  encodeAnswer: ({ revision, deletedCount = 0 }, id) => ({ id, deleteUnchanged: { revision, deleted: deletedCount } }),
  decodeAnswer: (_, { deleteUnchanged: fields }) =>
    fields ? { revision: fields.revision ?? 0, deletedCount: fields.deleted ?? 0 } : null,
  // An answer does not say how many keys were asked for, so each record has the count.
  plainAnswer: ({ keys }, revision) => ({ revision, deletedCount: keys.length }),
  isPlainAnswer: () => false,
};

/** Validates a command before it is split, so that an invalid command deletes nothing. */
export function pageProblem({ keys, upTo }: DeleteUnchanged, maxKeys: number): CairnError | null {
  if (upTo < 1) return invalidRequest('up_to is required: pass a revision above 0');
  if (keys.length === 0) return invalidRequest('keys: the list is empty; pass at least one key');
  if (keys.length > maxKeys) return tooManyKeys(keys.length, maxKeys);
  for (let i = 1; i < keys.length; i++) {
    if (compareBytes(keys[i - 1]!.bytes, keys[i]!.bytes) < 0) continue;
    return invalidRequest(`keys[${i}]: the keys must be unique and in ascending order`);
  }
  return firstProblem(keys, keyProblem);
}

/** How many keys the command has deleted, even if it has failed in some partitions. */
export function deletedBy(outcome: Outcome): number {
  return outcome instanceof CairnError ? Number(outcome.extra?.['deleted'] ?? 0) : (outcome.deletedCount ?? 0);
}

/** Splits the command into one for each partition, and answers when all of them are answered. */
function writeParts(command: DeleteUnchanged, route: CommandRoute, done: Done): void {
  const { kind, keys, upTo, retry } = command;
  // The halves of a part are written after this returns.
  const parts = partsOf(keys.map(copyKey), ({ partition }) => partition);
  const outcomes: Outcome[] = [];
  for (const { partition, items } of parts) {
    writePart(partition, withSender({ kind, keys: items, upTo }, retry, command), route, (outcome) => {
      if (outcomes.push(outcome) === parts.length) done(sumOf(outcomes));
    });
  }
}

/**
 * The number of index rows is not known in advance. If they do not fit one entry, the two halves of the
 * keys are deleted in turn. The halves need no idempotency record: a second attempt finds nothing to
 * delete.
 */
function writePart(partition: number, part: DeleteUnchanged, route: CommandRoute, done: Done): void {
  const { kind, keys, upTo } = part;
  const writeHalf = (half: readonly Key[], halfDone: Done): void =>
    writePart(partition, withSender({ kind, keys: half, upTo }, undefined, part), route, halfDone);
  route.write(partition, part, (outcome) => {
    if (!(outcome instanceof CairnError) || outcome.code !== 'too_large' || keys.length === 1) return done(outcome);
    const middle = keys.length >>> 1;
    writeHalf(keys.slice(0, middle), (first) => {
      if (first instanceof CairnError) done(first);
      else writeHalf(keys.slice(middle), (second) => done(sumOf([first, second])));
    });
  });
}

function sumOf(outcomes: readonly Outcome[]): Outcome {
  let revision = 0;
  let deletedCount = 0;
  let failure: CairnError | null = null;
  // If a retry follows a split, each child answers from its parent's record, with the same revision and count.
  const counted = new Set<number>();
  for (const outcome of outcomes) {
    if (outcome instanceof CairnError) deletedCount += deletedBy(outcome);
    else if (deletedBy(outcome) > 0 && !counted.has(outcome.revision)) {
      deletedCount += deletedBy(outcome);
      counted.add(outcome.revision);
    }
    if (!(outcome instanceof CairnError)) revision = Math.max(revision, outcome.revision);
    // An unknown outcome matters most: the caller must not think that those keys are still there.
    else if (failure === null || outcome.code === 'deadline_exceeded') failure = outcome;
  }
  if (failure === null) {
    return { revision, deletedCount, results: outcomes.flatMap((part) => (part as Answer).results ?? part) };
  }
  if (deletedCount === 0) return failure;
  return new CairnError(failure.code, failure.message, { extra: { ...failure.extra, deleted: deletedCount } });
}
