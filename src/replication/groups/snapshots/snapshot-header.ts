// The headers of the bulk streams that transfer a snapshot (PEER-PROTOCOL.md). JSON is good enough for one header
// before megabytes of data. The configuration is in hex, with the same bytes as in the log.

import { CairnError } from '../../../base/errors.ts';
import type { ChunkPosition } from '../../../storage/engine/snapshot/chunk-format.ts';
import { decodeConfiguration, encodeConfiguration } from '../../raft/configuration-codec.ts';
import type { SnapshotMessage } from '../../raft/message.ts';

/** How long both nodes keep an interrupted transfer. */
export const RESUME_TIMEOUT_MS = 120_000;

export interface SnapshotHeader {
  /**
   * - `begin`: the stream has the chunks from the first chunk on.
   * - `position`: the stream is empty, and its response is the position of the interrupted transfer.
   * - `resume`: the stream has the chunks from that position on.
   */
  readonly kind: 'begin' | 'position' | 'resume';
  readonly message: SnapshotMessage;
}

type Fields = Record<string, unknown>;

/** The header of `begin` is the message itself. The other kinds have the message as a member. */
export function encodeHeader({ kind, message }: SnapshotHeader): Uint8Array {
  const configuration = Buffer.from(encodeConfiguration(message.snapshot.configuration)).toString('hex');
  const fields = { ...message, snapshot: { ...message.snapshot, configuration } };
  return Buffer.from(JSON.stringify(kind === 'begin' ? fields : { kind, message: fields }));
}

export function decodeHeader(header: Uint8Array): SnapshotHeader {
  const fields = parse(header);
  const { kind, message } = fields;
  if (kind === 'position' || kind === 'resume') return { kind, message: decodeMessage(message as Fields) };
  return { kind: 'begin', message: decodeMessage(fields) };
}

export function encodeChunkPosition(position: ChunkPosition): Uint8Array {
  return Buffer.from(JSON.stringify(position));
}

export function decodeChunkPosition(response: Uint8Array): ChunkPosition {
  const { sequence, checksum } = parse(response);
  return { sequence: integer(sequence), checksum: integer(checksum) };
}

function decodeMessage({ group, from, to, term, snapshot }: Fields): SnapshotMessage {
  const { index, configIndex, floor, configuration, ...rest } = snapshot as Fields;
  return {
    type: 'snapshot',
    group: integer(group),
    from: integer(from),
    to: integer(to),
    term: integer(term),
    snapshot: {
      index: integer(index),
      term: integer(rest['term']),
      revision: integer(rest['revision']),
      configuration: decodeConfiguration(Buffer.from(String(configuration), 'hex')),
      configIndex: integer(configIndex),
      floor: integer(floor),
    },
  };
}

function parse(bytes: Uint8Array): Fields {
  return JSON.parse(Buffer.from(bytes).toString('utf8')) as Fields;
}

function integer(value: unknown): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  throw new CairnError(
    'protocol_error',
    `invalid number in a snapshot's header: expected an integer of at least 0, found ${JSON.stringify(value)}`,
  );
}
