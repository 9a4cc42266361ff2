// The operations of a batch fail separately, so the results of one request may come from several attempts. After an
// unknown outcome, the request is repeated as it was, and nodes answer from their records. After a rejection, as by an
// overloaded node, only the rejected operations are sent again (rule rejected-operations-are-retried).

import { isVerdict } from '../base/errors.ts';
import { errorFromWire, type ResponseFields } from '../encoding/codec/client-protocol.ts';
import { ClientError, DeadlineError, asUncertain, clientError } from './errors.ts';
import { wanted } from './fields.ts';
import type { BatchResult } from './results.ts';

export class BatchAttempts<Operation> {
  /** The operations that the next attempt carries. */
  operations: readonly Operation[];
  readonly #all: readonly Operation[];
  readonly #isDeletion: (operation: Operation) => boolean;
  /** A result that no retry can change stays, even if its partition fails the retry. In the order of `operations`. */
  #settled: BatchResult[] = [];
  /** The results before the last `narrow`. Each that `isRejected` belongs to one of `operations`. */
  #earlier: readonly BatchResult[] | null = null;

  constructor(operations: readonly Operation[], isDeletion: (operation: Operation) => boolean) {
    this.operations = this.#all = operations;
    this.#isDeletion = isDeletion;
  }

  /** Returns the results of all operations, also of those that the attempt has not carried. */
  decode(response: ResponseFields, isUncertain: boolean, isRecorded: boolean): BatchResult[] {
    const settled = this.#settled;
    const answers = wanted(response.batch, response).results ?? [];
    if (answers.length !== this.operations.length) throw wrongResultCount(this.operations.length, answers.length);
    const results = answers.map(({ error: fields, revision, deleted }, i) => {
      if (fields) {
        const error = clientError(errorFromWire(fields));
        if (!isUncertain || !isVerdict(error.code))
          return settled[i] ?? { error: isUncertain ? asUncertain(error) : error };
        // A first attempt may leave no record of a failed condition, which its retry may then find to hold.
        return isRecorded ? (settled[i] ??= { error }) : (settled[i] ?? { error: unsettled(error.message) });
      }
      const result = { revision: revision ?? 0, deleted: deleted ?? false };
      if (isRecorded || result.deleted || !this.#isDeletion(this.operations[i]!)) return (settled[i] = result);
      // The deletion of an absent key leaves no record, so its retry may still delete a later value.
      return settled[i] ?? (isUncertain ? { error: unsettled('the key was absent') } : result);
    });
    let next = 0;
    return this.#earlier?.map((result) => (isRejected(result) ? results[next++]! : result)) ?? results;
  }

  /** See `UnaryRequest.narrow`. */
  narrow(results: readonly BatchResult[]): (error: ClientError) => BatchResult[] {
    this.operations = this.#all.filter((_, i) => isRejected(results[i]!));
    this.#settled = [];
    this.#earlier = results;
    return (error) => results.map((result) => (isRejected(result) ? { error } : result));
  }
}

function isRejected({ error }: BatchResult): boolean {
  return error?.outcome === 'not_executed';
}

function wrongResultCount(expected: number, found: number): ClientError {
  const message = `the node sent ${found} results for ${expected} operations, so their outcome is unknown`;
  return new ClientError('protocol_error', message, 'unknown');
}

function unsettled(firstResult: string): ClientError {
  const message = `${firstResult}, but a retry of the batch has no response yet, and may still change the key`;
  return new DeadlineError('deadline_exceeded', message, 'unknown');
}
