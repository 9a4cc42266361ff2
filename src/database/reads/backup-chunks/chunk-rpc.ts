import { NO_BYTES } from '../../../base/bytes.ts';
import { checkIndexes } from '../../../encoding/codec/part-protocol.ts';
import { decodePeerMessage, peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../../replication/peers/rpc.ts';
import type { RequestedReplicas } from '../replica-reads/replica-read-server.ts';

export interface ChunkRequest extends RequestedReplicas {
  readonly startKey: Uint8Array;
  /** The chunk ends behind this many bytes of lines. */
  readonly maxBytes: number;
}

/** Lines of a backup with all keys of some partitions from a start key up to `next`, in their order. */
export interface BackupChunk {
  /** The key of each line and the length of the line, as proto/peer.proto describes them. */
  readonly keys: Uint8Array;
  readonly lines: Uint8Array;
  /** Null: there are no more. */
  readonly next: Uint8Array | null;
}

/** A chunk waits for a worker, which may be busy with compactions. */
export const CHUNK_RESPONSE_MS = 10_000;

/** The peer protocol calls a chunk a `SortedRun`. */
export const RUN: Rpc<ChunkRequest, BackupChunk> = {
  number: peerWire.Rpc.RUN,
  request: {
    encode: (request) =>
      peerWire.RunRequest.encode({
        ...request,
        partitions: [...request.partitions],
        indexes: [...request.indexes],
      }).finish(),
    decode(bytes) {
      const { startKey, ...fields } = decodePeerMessage(peerWire.RunRequest, bytes);
      checkIndexes(fields.partitions, fields.indexes);
      return { ...fields, startKey: startKey ?? NO_BYTES };
    },
  },
  response: {
    encode: (chunk) => peerWire.SortedRun.encode(chunk).finish(),
    decode(bytes) {
      const { keys, lines, next } = decodePeerMessage(peerWire.SortedRun, bytes);
      return { keys: keys ?? NO_BYTES, lines: lines ?? NO_BYTES, next: next ?? null };
    },
  },
};
