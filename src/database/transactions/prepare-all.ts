import { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { NO_ROOM, type ResponseMemory } from '../../ports/response-memory.ts';
import type { Retry } from '../commands/command.ts';
import type { TxnPart } from '../commands/txn-parts.ts';
import type { RecordedAnswer } from '../writes/idempotency/recorded-answer.ts';
import { keyLocked } from '../writes/lock-table.ts';
import type { PreparedTxnPart } from './commit-step.ts';
import type { LiveAttempt } from './attempt.ts';
import type { Participants } from './participants.ts';
import { isPrepared, type PreparedPart } from './prepare-step.ts';

/** A partition that has written no intent, and why: an error, or the answer to an earlier request. */
export interface NotPrepared {
  readonly part: TxnPart;
  readonly reason: CairnError | RecordedAnswer;
}

export interface PrepareAllOptions {
  readonly participants: Pick<Participants, 'prepare' | 'resolveAll'>;
  readonly live: LiveAttempt;
  readonly retry: Retry | undefined;
  /** The parts that the attempt has prepared before. */
  readonly held: readonly PreparedTxnPart[];
  readonly deadlineMs: number;
  /** Counts the values that the parts have read. Without room, the attempt fails with `NO_ROOM`. */
  readonly memory?: ResponseMemory;
}

/**
 * Prepares the parts at once, and resolves with them and the held ones. At the first that fails, it
 * ends the attempt and has all its intents dropped.
 */
export function prepareAll(
  parts: readonly TxnPart[],
  { participants, live, retry, held, deadlineMs, memory }: PrepareAllOptions,
): Promise<readonly PreparedTxnPart[] | NotPrepared> {
  // An attempt that has no other intent, and asks for none, can't be part of a deadlock.
  const mayQueue = held.length + parts.length === 1 || bugPlanted('txn-queues-with-locks');
  return new Promise((resolve, reject) => {
    const all = [...held];
    let missing = parts.length;
    let hasFailed = false;
    const drop = (part: TxnPart): void => participants.resolveAll(live.attempt, null, [part]);
    const fail = (part: TxnPart, reason: NotPrepared['reason']): void => {
      // The attempt must be unable to commit before any participant aborts it.
      live.end();
      if (hasFailed) return;
      hasFailed = true;
      all.splice(0).forEach((each) => drop(each.part));
      resolve({ part, reason });
    };
    parts.forEach((part, i) => {
      participants.prepare(live, part, retry, mayQueue, deadlineMs).then(
        (vote) => {
          if (!isPrepared(vote)) return fail(part, vote);
          if (hasFailed) return drop(part);
          all[held.length + i] = { part, prepared: vote };
          if (memory?.tryAdd(valueBytesOf(vote)) === false) return fail(part, NO_ROOM);
          if (--missing === 0) resolve(all);
        },
        (error: unknown) => {
          if (!(error instanceof CairnError)) return reject(error);
          const hasNoAnswer = isUnknown(error) || error.code === 'unavailable';
          fail(part, hasNoAnswer ? notAnswered(error.message) : error);
          if (isUnknown(error)) drop(part);
        },
      );
    });
  });
}

function valueBytesOf({ success, failure }: PreparedPart): number {
  let bytes = 0;
  for (const { results } of [success, failure]) {
    for (const result of results) if (result.kind === 'found') bytes += result.found?.value.length ?? 0;
  }
  return bytes;
}

export function isUnknown({ extra }: CairnError): boolean {
  return extra?.['outcome'] === 'unknown';
}

export function notAnswered(reason: string): CairnError {
  return keyLocked(`a partition of the transaction did not answer (${reason})`);
}
