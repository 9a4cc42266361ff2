import { CairnError } from '../base/errors.js';
import { rolesField, userField } from '../base/principal.js';
import { requestFrameBytes, writePutFrame, type WriteName } from '../codec/client-hot-codec.js';
import {
  encodeRequestFrame,
  errorFromWire,
  errorToWire,
  type RequestFields,
  type ResponseFields,
} from '../codec/client-protocol.js';
import { batchAnswer, type Answer, type Command, type Outcome, type Put, type SessionCall } from './command.js';
import { operationFields } from './operation-codec.js';
import { txnAnswerFields, txnAnswerOf, txnFields } from './txn-codec.js';

// Commands and their outcomes as messages of proto/client.proto, for forwarding. On the other node
// api/binary/requests.ts checks and decodes the command, as it does for clients.

/** The fields of a Request that hold a command. One of them is set. */
export type CommandFields = Pick<
  RequestFields,
  'put' | 'delete' | 'patch' | 'batch' | 'txn' | 'idempotencyKey' | 'fingerprint' | 'session'
>;
type ResultFields = NonNullable<NonNullable<ResponseFields['batch']>['results']>[number];

/** A whole frame. */
export function encodeCommandFrame(id: number, command: Command): Uint8Array {
  const { retry } = command;
  const user = userField(command.user);
  const roles = rolesField(command.user);
  if (retry?.by === 'key') {
    const { name: idempotencyKey } = retry;
    const fingerprint = Buffer.from(retry.fingerprint).toString('latin1');
    return encodeRequestFrame({ id, idempotencyKey, fingerprint, user, roles, ...commandFields(command) });
  }
  const session = retry === undefined ? null : writeNameOf(retry);
  if (command.kind === 'txn') return encodeRequestFrame({ id, session, user, roles, txn: txnFields(command) });
  if (command.kind !== 'put' || user !== null || !isPlainPut(command)) {
    return encodeRequestFrame({ id, session, user, roles, ...commandFields(command) });
  }
  const { bytes } = command.key;
  const frame = new Uint8Array(requestFrameBytes(id, bytes.length, command.value.length, session));
  writePutFrame(frame, 0, id, bytes, command.value, session);
  return frame;
}

function writeNameOf({ client, slot, sequence, isRepeated }: SessionCall): WriteName {
  return { client: Buffer.from(client, 'latin1'), slot, sequence, repeated: isRepeated };
}

/** A put of JSON without conditions or expiry. */
export function isPlainPut({ contentType, expiry, condition }: Put): boolean {
  return contentType === '' && expiry.ttlSeconds === 0 && expiry.expiresAtMs === 0 && condition === null;
}

function commandFields(command: Command): CommandFields {
  if (command.kind === 'batch') return { batch: { operations: command.operations.map(operationFields) } };
  return command.kind === 'txn' ? { txn: txnFields(command) } : operationFields(command);
}

/** The fields of the response to a command that took effect. */
export function answerFields(kind: Command['kind'], answer: Answer, id = 0): ResponseFields {
  const { revision } = answer;
  switch (kind) {
    case 'put':
    case 'patch':
      return { id, put: { revision } };
    case 'delete':
      return { id, delete: { revision, deleted: answer.deleted ?? false } };
    case 'batch':
      return { id, batch: { results: (answer.results ?? []).map(resultFields) } };
    case 'txn':
      return { id, txn: txnAnswerFields(answer) };
  }
}

function resultFields(outcome: Outcome): ResultFields {
  if (outcome instanceof CairnError) return { error: errorToWire(outcome) };
  return { revision: outcome.revision, deleted: outcome.deleted ?? false };
}

/** Null if the response does not belong to this command. */
export function outcomeOf(
  command: Command,
  { put, delete: deletion, batch, txn, error }: ResponseFields,
): Outcome | null {
  if (error) return errorFromWire(error);
  switch (command.kind) {
    case 'put':
    case 'patch':
      return put ? { revision: put.revision ?? 0 } : null;
    case 'delete':
      return deletion ? { revision: deletion.revision ?? 0, deleted: deletion.deleted ?? false } : null;
    case 'batch': {
      const results = batch?.results ?? [];
      return results.length === command.operations.length ? batchAnswer(results.map(resultOf)) : null;
    }
    case 'txn':
      return txn ? txnAnswerOf(command, txn) : null;
  }
}

function resultOf({ error, revision, deleted }: ResultFields): Outcome {
  return error ? errorFromWire(error) : { revision: revision ?? 0, deleted: deleted ?? false };
}
