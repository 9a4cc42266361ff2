// Commands and their outcomes as messages of proto/client.proto, for forwarding. On the other node
// server/api/binary/requests.ts checks and decodes the command, as it does for clients.

import { rolesField, userField } from '../../base/principal.ts';
import { requestFrameBytes, writePutFrame, type WriteName } from '../../encoding/codec/client-hot-codec.ts';
import {
  encodeRequestFrame,
  errorFromWire,
  type RequestFields,
  type ResponseFields,
} from '../../encoding/codec/client-protocol.ts';
import { COMMANDS, specOf } from './command-table.ts';
import type { Answer, Command, Outcome, SessionCall } from './command.ts';
import { isPlainPut } from './put.ts';

/** The fields of a Request that hold a command and its idempotency key or session. */
export type CommandFields = Pick<RequestFields, Command['kind'] | 'idempotencyKey' | 'fingerprint' | 'session'>;

export function encodeCommandFrame(id: number, command: Command): Uint8Array {
  const { retry } = command;
  const user = userField(command.user);
  const roles = rolesField(command.user);
  if (retry?.by === 'key') {
    const { name: idempotencyKey } = retry;
    const fingerprint = Buffer.from(retry.fingerprint).toString('latin1');
    return encodeRequestFrame({ id, idempotencyKey, fingerprint, user, roles, ...specOf(command).encode(command) });
  }
  const session = retry === undefined ? null : writeNameOf(retry);
  if (command.kind !== 'put' || user !== null || !isPlainPut(command)) {
    return encodeRequestFrame({ id, session, user, roles, ...specOf(command).encode(command) });
  }
  // A plain put is written by hand, without the objects that the generated encoder needs.
  const { bytes } = command.key;
  const frame = new Uint8Array(requestFrameBytes(id, bytes.length, command.value.length, session));
  writePutFrame(frame, 0, id, bytes, command.value, session);
  return frame;
}

function writeNameOf({ client, slot, sequence, isRepeated }: SessionCall): WriteName {
  return { client: Buffer.from(client, 'latin1'), slot, sequence, repeated: isRepeated };
}

/** The fields of the response to a command that took effect. */
export function answerFields(kind: Command['kind'], answer: Answer, id = 0): ResponseFields {
  return COMMANDS[kind].encodeAnswer(answer, id);
}

/** Returns null if the response does not belong to this command. */
export function commandOutcomeOf(command: Command, response: ResponseFields): Outcome | null {
  return response.error ? errorFromWire(response.error) : specOf(command).decodeAnswer(command, response);
}
