import { CairnError } from '../../base/errors.js';
import { decodePeerMessage, peerWire } from './peer-protocol.js';

/** See TimestampStep in proto/peer.proto. */
export type TimestampStep = 'fence' | 'advance' | 'confirm' | 'release' | 'close' | 'now';

/** proto/peer.proto says which fields a step uses. The others are 0 or empty. */
export interface TimestampRequest {
  readonly step: TimestampStep;
  readonly revision: number;
  readonly hold: number;
  readonly holdMs: number;
  readonly partitions: readonly number[];
}

export interface TimestampResponse {
  readonly hold: number;
  readonly revision: number;
  readonly settled: boolean;
  readonly indexes: readonly number[];
  readonly homes: readonly number[];
}

export const EMPTY_TIMESTAMP_RESPONSE: TimestampResponse = {
  hold: 0,
  revision: 0,
  settled: false,
  indexes: [],
  homes: [],
};

const STEPS: readonly (readonly [TimestampStep, number])[] = [
  ['fence', peerWire.InstantStep.RAISE],
  ['advance', peerWire.InstantStep.LIFT],
  ['confirm', peerWire.InstantStep.CONFIRM],
  ['release', peerWire.InstantStep.RELEASE],
  ['close', peerWire.InstantStep.REACH],
  ['now', peerWire.InstantStep.NOW],
];
const NUMBER_OF = new Map(STEPS);
const STEP_OF = new Map(STEPS.map(([step, number]) => [number, step]));

export function encodeTimestampRequest(request: TimestampRequest): Uint8Array {
  const { step, revision, hold, holdMs, partitions } = request;
  const number = NUMBER_OF.get(step)!;
  return peerWire.InstantRequest.encode({ step: number, revision, hold, holdMs, partitions: [...partitions] }).finish();
}

/** Throws `protocol_error`. */
export function decodeTimestampRequest(bytes: Uint8Array): TimestampRequest {
  const fields = decodePeerMessage(peerWire.InstantRequest, bytes);
  const step = STEP_OF.get(fields.step);
  if (step === undefined)
    throw new CairnError('protocol_error', `unknown step ${fields.step} in a request for a read timestamp`);
  const { revision, hold, holdMs, partitions } = fields;
  return { step, revision, hold, holdMs, partitions };
}

export function encodeTimestampResponse({ indexes, homes, ...answer }: TimestampResponse): Uint8Array {
  return peerWire.InstantAnswer.encode({ ...answer, indexes: [...indexes], homes: [...homes] }).finish();
}

/** Throws `protocol_error`. */
export function decodeTimestampResponse(bytes: Uint8Array): TimestampResponse {
  const { hold, revision, settled, indexes, homes } = decodePeerMessage(peerWire.InstantAnswer, bytes);
  return { hold, revision, settled, indexes, homes };
}
