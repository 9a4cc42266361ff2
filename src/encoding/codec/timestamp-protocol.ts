import { CairnError } from '../../base/errors.ts';
import { decodePeerMessage, peerWire } from './peer-protocol.ts';

/** See InstantStep in proto/peer.proto. */
export type TimestampStep = 'fence' | 'advance' | 'confirm' | 'release' | 'close' | 'now';

/** A follower that was in `term` when its node set a commit fence. */
export interface Witness {
  readonly partition: number;
  readonly term: number;
  readonly member: number;
}

/** proto/peer.proto says which fields a step uses. The others are 0 or empty. */
export interface TimestampRequest {
  readonly step: TimestampStep;
  readonly revision: number;
  readonly fenceId: number;
  readonly durationMs: number;
  readonly partitions: readonly number[];
  readonly witnessedPartitions: readonly number[];
  readonly witnesses: readonly Witness[];
  readonly separate: boolean;
}

export interface TimestampResponse {
  readonly fenceId: number;
  readonly revision: number;
  readonly settled: boolean;
  readonly indexes: readonly number[];
  readonly primaries: readonly number[];
  readonly witnesses: readonly Witness[];
}

export const EMPTY_TIMESTAMP_RESPONSE: TimestampResponse = {
  fenceId: 0,
  revision: 0,
  settled: false,
  indexes: [],
  primaries: [],
  witnesses: [],
};

const STEPS: readonly (readonly [TimestampStep, number])[] = [
  ['fence', peerWire.InstantStep.RAISE],
  ['advance', peerWire.InstantStep.LIFT],
  ['confirm', peerWire.InstantStep.CONFIRM],
  ['release', peerWire.InstantStep.RELEASE],
  ['close', peerWire.InstantStep.REACH],
  ['now', peerWire.InstantStep.NOW],
];
const NUMBERS_PER_WITNESS = 3;
const NUMBER_OF = new Map(STEPS);
const STEP_OF = new Map(STEPS.map(([step, number]) => [number, step]));

export function encodeTimestampRequest(request: TimestampRequest): Uint8Array {
  const { step, revision, fenceId, durationMs, partitions, witnessedPartitions, witnesses, separate } = request;
  const number = NUMBER_OF.get(step)!;
  return peerWire.InstantRequest.encode({
    step: number,
    revision,
    hold: fenceId,
    holdMs: durationMs,
    partitions: [...partitions],
    witnessedPartitions: [...witnessedPartitions],
    witnesses: encodeWitnesses(witnesses),
    separate,
  }).finish();
}

/** Throws `protocol_error`. */
export function decodeTimestampRequest(bytes: Uint8Array): TimestampRequest {
  const fields = decodePeerMessage(peerWire.InstantRequest, bytes);
  const step = STEP_OF.get(fields.step);
  if (step === undefined)
    throw new CairnError('protocol_error', `another node sent a scan request with the unknown step ${fields.step}`);
  const { revision, hold: fenceId, holdMs: durationMs, partitions, witnessedPartitions, separate } = fields;
  const witnesses = decodeWitnesses(fields.witnesses);
  return { step, revision, fenceId, durationMs, partitions, witnessedPartitions, witnesses, separate };
}

export function encodeTimestampResponse(response: TimestampResponse): Uint8Array {
  const { fenceId, revision, settled, indexes, primaries, witnesses } = response;
  return peerWire.InstantAnswer.encode({
    hold: fenceId,
    revision,
    settled,
    indexes: [...indexes],
    homes: [...primaries],
    witnesses: encodeWitnesses(witnesses),
  }).finish();
}

/** Throws `protocol_error`. */
export function decodeTimestampResponse(bytes: Uint8Array): TimestampResponse {
  const { hold, revision, settled, indexes, homes, witnesses } = decodePeerMessage(peerWire.InstantAnswer, bytes);
  return { fenceId: hold, revision, settled, indexes, primaries: homes, witnesses: decodeWitnesses(witnesses) };
}

function encodeWitnesses(witnesses: readonly Witness[]): number[] {
  const numbers: number[] = [];
  for (const { partition, term, member } of witnesses) numbers.push(partition, term, member);
  return numbers;
}

function decodeWitnesses(numbers: readonly number[]): Witness[] {
  if (numbers.length % NUMBERS_PER_WITNESS !== 0) {
    const problem =
      'another node sent a malformed scan message: ' +
      `expected a list with a multiple of ${NUMBERS_PER_WITNESS} numbers, found ${numbers.length} numbers`;
    throw new CairnError('protocol_error', problem);
  }
  const witnesses: Witness[] = [];
  for (let i = 0; i < numbers.length; i += NUMBERS_PER_WITNESS) {
    witnesses.push({ partition: numbers[i]!, term: numbers[i + 1]!, member: numbers[i + 2]! });
  }
  return witnesses;
}
