import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import {
  decodeError,
  decodeResponse,
  decodeTxnFields,
  encodeError,
  wire,
} from '../../encoding/codec/client-protocol.ts';
import {
  decodePeerMessage,
  peerWire,
  type AttemptFields,
  type FoundBranchFields,
} from '../../encoding/codec/peer-protocol.ts';
import { LATEST } from '../../storage/lsm/row-key.ts';
import { NOTHING, type Rpc } from '../../replication/peers/rpc.ts';
import type { Retry, TxnOperation } from '../commands/command.ts';
import type { Attempt, Committed } from './attempt.ts';
import { recordedAnswer } from '../writes/idempotency/recorded-answer.ts';
import { retryFields, retryOf } from '../writes/idempotency/retry-codec.ts';
import { ALLOWANCES } from './allowance.ts';
import { isPrepared, type PrepareStepOptions, type FoundBranch, type Vote } from './prepare-step.ts';
import { ageFields, ageOf, contentFields, contentOfFields } from './records.ts';
import type { TxnAnswerFields, TxnFields } from '../commands/txn-codec.ts';
import { WRITTEN } from '../commands/txn-view.ts';
import type { OperationResult } from '../commands/content.ts';

// The RPCs of two-phase commit. Their codecs translate the names that proto/peer.proto uses.

export interface PrepareRequest extends Pick<
  PrepareStepOptions,
  'attempt' | 'age' | 'retry' | 'mayQueue' | 'allowance'
> {
  readonly partition: number;
  /** The part of the transaction in this partition. */
  readonly txn: TxnFields;
}

/** A whole transaction, for the leader of the partition that is to be its primary one. */
export interface CoordinateRequest {
  readonly partition: number;
  readonly txn: TxnFields;
  readonly retry: Retry | undefined;
}

/** The outcome of an attempt, as the leader of its primary partition knows it. */
export type AttemptOutcome =
  /** This node can't tell. */
  | 'not-known'
  /** It has not committed, and will commit only above the read timestamp of the request. */
  | 'open'
  /** It is aborted, or committed and cleaned up. Its intents can be dropped. */
  | 'over'
  | Committed;

export interface OutcomesRequest {
  readonly attempts: readonly Attempt[];
  readonly readTimestamp: Revision;
}

export interface ResolveRequest {
  readonly partition: number;
  readonly attempt: Attempt;
  readonly committed: Committed | null;
  /** Nobody waits for the resolve, so it may share the entry of another write. */
  readonly canWait: boolean;
}

/** The results travel without the kinds of their operations, which the caller knows (`typed`). */
export const PREPARE: Rpc<PrepareRequest, Vote> = {
  number: peerWire.Rpc.LOCK,
  isRepeatable: true,
  request: {
    encode: ({ partition, attempt, age, txn, retry, mayQueue, allowance }) =>
      peerWire.LockRequest.encode({
        partition,
        attempt: attemptFields(attempt),
        age: ageFields(age),
        txn: wire.Txn.encode(txn).finish(),
        retry: retryFields(retry),
        mayQueue,
        allowance: ALLOWANCES.indexOf(allowance),
      }).finish(),
    decode: (bytes) => {
      const { partition, attempt, age, txn, retry, mayQueue, allowance } = decodePeerMessage(
        peerWire.LockRequest,
        bytes,
      );
      return {
        partition,
        attempt: attemptOf(attempt),
        age: ageOf(age),
        txn: ownTxnFields(txn),
        retry: retryOf(retry),
        mayQueue,
        allowance: ALLOWANCES[allowance] ?? 'final-share',
      };
    },
  },
  response: {
    encode: (vote) => {
      if (!isPrepared(vote))
        return peerWire.LockAnswer.encode({ revision: vote.revision, recorded: vote.bytes }).finish();
      const { revision, holds, failedCompare, ends, schemaEpoch, success, failure } = vote;
      return peerWire.LockAnswer.encode({
        revision,
        holds,
        failedCompare: failedCompare === -1 ? null : failedCompare,
        ends: ends === LATEST ? 0 : ends,
        schemaEpoch,
        success: branchFields(success),
        failure: branchFields(failure),
      }).finish();
    },
    decode: (bytes) => {
      const { revision, holds, failedCompare, ends, schemaEpoch, success, failure, recorded } = decodePeerMessage(
        peerWire.LockAnswer,
        bytes,
      );
      if (recorded) return recordedAnswer(recorded, revision);
      return {
        revision,
        holds,
        failedCompare: failedCompare ?? -1,
        ends: ends === 0 ? LATEST : ends,
        schemaEpoch,
        success: branchOf(success ?? {}),
        failure: branchOf(failure ?? {}),
      };
    },
  },
};

export const COORDINATE: Rpc<CoordinateRequest, TxnAnswerFields> = {
  number: peerWire.Rpc.COORDINATE,
  request: {
    encode: ({ partition, txn, retry }) =>
      peerWire.CoordinateRequest.encode({
        partition,
        txn: wire.Txn.encode(txn).finish(),
        retry: retryFields(retry),
      }).finish(),
    decode: (bytes) => {
      const { partition, txn, retry } = decodePeerMessage(peerWire.CoordinateRequest, bytes);
      return { partition, txn: ownTxnFields(txn), retry: retryOf(retry) };
    },
  },
  response: {
    encode: (txn) => wire.Response.encode({ txn }).finish(),
    decode: (bytes) => decodeResponse(bytes, 0, bytes.length).txn ?? {},
  },
};

/** Copies the bytes, as views would keep the whole frame in memory while the transaction waits. */
function ownTxnFields(bytes: Uint8Array): TxnFields {
  return decodeTxnFields(Buffer.from(bytes));
}

export const OUTCOMES: Rpc<OutcomesRequest, readonly AttemptOutcome[]> = {
  number: peerWire.Rpc.OUTCOMES,
  isRepeatable: true,
  request: {
    encode: ({ attempts, readTimestamp: instant }) =>
      peerWire.OutcomesRequest.encode({ attempts: attempts.map(attemptFields), instant }).finish(),
    decode: (bytes) => {
      const { attempts, instant } = decodePeerMessage(peerWire.OutcomesRequest, bytes);
      return { attempts: attempts.map(attemptOf), readTimestamp: instant };
    },
  },
  response: {
    encode: (outcomes) =>
      peerWire.OutcomesAnswer.encode({
        outcomes: outcomes.map((outcome) =>
          typeof outcome === 'string'
            ? { state: STATES[outcome] }
            : { ...outcome, state: peerWire.AttemptState.COMMITTED },
        ),
      }).finish(),
    decode: (bytes) =>
      decodePeerMessage(peerWire.OutcomesAnswer, bytes).outcomes.map(({ state, revision, succeeded }) => {
        if (state === peerWire.AttemptState.COMMITTED)
          return { revision: revision ?? 0, succeeded: succeeded ?? false };
        // A state that this release does not know is treated as an unknown outcome.
        return state === STATES.open ? 'open' : state === STATES.over ? 'over' : 'not-known';
      }),
  },
};

const STATES = {
  'not-known': peerWire.AttemptState.NOT_KNOWN,
  open: peerWire.AttemptState.OPEN,
  over: peerWire.AttemptState.OVER,
} as const;

export const RESOLVE: Rpc<ResolveRequest, null> = {
  number: peerWire.Rpc.END_LOCK,
  isRepeatable: true,
  request: {
    encode: ({ partition, attempt, committed, canWait }) =>
      peerWire.EndRequest.encode({
        partition,
        attempt: attemptFields(attempt),
        canWait,
        revision: committed?.revision ?? 0,
        succeeded: committed?.succeeded ?? false,
      }).finish(),
    decode: (bytes) => {
      const { partition, attempt, revision, succeeded, canWait } = decodePeerMessage(peerWire.EndRequest, bytes);
      const committed = revision === 0 ? null : { revision, succeeded };
      return { partition, attempt: attemptOf(attempt), committed, canWait };
    },
  },
  response: NOTHING,
};

function attemptFields(attempt: Attempt): AttemptFields {
  return { home: attempt.primary, term: attempt.term, number: attempt.number };
}

function attemptOf(fields: AttemptFields | null | undefined): Attempt {
  if (!fields)
    throw new CairnError(
      'protocol_error',
      'another node sent a transaction request without a transaction id; the request was rejected',
    );
  return { primary: fields.home ?? 0, term: fields.term ?? 0, number: fields.number ?? 0 };
}

function branchFields({ problem, results }: FoundBranch): FoundBranchFields {
  return {
    error: problem === null ? null : encodeError(problem),
    results: results.map((result) => {
      if (result.kind !== 'found') return { deleted: result.kind === 'deleted' && result.deleted };
      return result.found === null ? {} : { found: contentFields(result.found, result.found.revision) };
    }),
  };
}

function branchOf({ error, results }: FoundBranchFields): FoundBranch {
  return {
    problem: error ? decodeError(error) : null,
    results: (results ?? []).map(({ deleted, found }): OperationResult =>
      found ? { kind: 'found', found: contentOfFields(found) } : { kind: 'deleted', deleted: deleted ?? false },
    ),
  };
}

/** Restores the kind of a result, which is not sent between nodes. */
export function typed(result: OperationResult, { kind }: TxnOperation): OperationResult {
  if (kind === 'get' || kind === 'increment' || kind === 'append')
    return result.kind === 'found' ? result : { kind: 'found', found: null };
  return kind === 'delete' ? result : WRITTEN;
}
