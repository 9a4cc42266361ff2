import { copyBytes, NO_BYTES } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { partitionOf } from '../../../base/placement.ts';
import { MAX_PARTITIONS } from '../../../base/split-json.ts';
import type { Revision } from '../../../base/times.ts';
import { decodeResponse, encodeResponseFrame, errorToWire, wire } from '../../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../encoding/codec/frame.ts';
import { decodePeerMessage, peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { commandOutcomeOf } from '../../commands/command-codec.ts';
import { specOf } from '../../commands/command-table.ts';
import type { Batch, Command, Outcome } from '../../commands/command.ts';

const MAX_VIOLATIONS = 10;

/**
 * Encodes an outcome for a record: as a Response of proto/client.proto, or as nothing if the
 * revision of the record implies it, as for nearly all writes. `isChange` says that the entry of
 * the record changes users' data.
 */
export function answerBytes(command: Command, outcome: Outcome, isChange: boolean): Uint8Array {
  if (outcome instanceof CairnError)
    return wire.Response.encode({ error: errorToWire(withFewViolations(outcome)) }).finish();
  const spec = specOf(command);
  if (isChange && spec.isPlainAnswer(outcome)) return NO_BYTES;
  const response = spec.encodeAnswer(outcome, 0);
  const partitions = command.kind === 'batch' ? finestPartitionsOf(command) : NO_BYTES;
  const mayBeDivided = partitions.some((each) => each !== partitions[0]);
  if (!mayBeDivided) return encodeResponseFrame(response).subarray(FRAME_HEADER_BYTES);
  const writer = wire.Response.encode(response);
  peerWire.RecordedBatch.encode({ finestPartitions: partitions }, writer);
  return writer.finish();
}

/** The partition of each key after the last possible split. Keys with the same number always share a partition. */
function finestPartitionsOf({ operations }: Batch): Uint8Array {
  return new Uint8Array(
    operations.map(({ key: { bytes, hash } }) => partitionOf(bytes, 0, bytes.length, hash, MAX_PARTITIONS)),
  );
}

/** What a record says. `bytes` are those of `answerBytes`, and `revision` is that of its row. */
export interface RecordedAnswer {
  readonly bytes: Uint8Array;
  readonly revision: Revision;
}

/** The bytes are copied, as the answer lives longer than the version. */
export function recordedAnswer(bytes: Uint8Array, revision: Revision): RecordedAnswer {
  return { bytes: copyBytes(bytes), revision };
}

/** Decodes the outcome in a record. Returns null if it answers another kind of command. */
export function recordedOutcome(command: Command, { bytes, revision }: RecordedAnswer): Outcome | null {
  if (bytes.length === 0) return specOf(command).plainAnswer(command, revision);
  const response = decodeResponse(bytes, 0, bytes.length);
  const all = response.batch?.results ?? [];
  const isOfParent = command.kind === 'batch' && all.length > command.operations.length;
  if (!isOfParent || bugPlanted('split-batch-repeated')) return commandOutcomeOf(command, response);
  // The record is from before a split, and has the results for the keys of all children.
  const { finestPartitions } = decodePeerMessage(peerWire.RecordedBatch, bytes);
  const own = new Set(finestPartitionsOf(command));
  const results = all.filter((_, i) => own.has(finestPartitions[i] ?? -1));
  // A record of release 0.5.0 or earlier does not say where its keys belong.
  return commandOutcomeOf(command, { batch: { results } }) ?? answerNotKept('the partitions were split since');
}

/** Tells the client that the write was already executed, but that its result is not known any more. */
export function answerNotKept(reason: string): CairnError {
  const message = `this request was already executed, but ${reason}; read the keys to see the result`;
  return new CairnError('deadline_exceeded', message, { extra: { wasAnswered: true } });
}

/** The record lives for a day on every replica, so it keeps the first violations only. */
export function withFewViolations(error: CairnError): CairnError {
  const { code, message, extra } = error;
  const violations = extra?.['violations'];
  if (!Array.isArray(violations) || violations.length <= MAX_VIOLATIONS) return error;
  return new CairnError(code, message, { extra: { ...extra, violations: violations.slice(0, MAX_VIOLATIONS) } });
}
