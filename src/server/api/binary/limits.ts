import { DEFAULT_MAX_FRAME_BYTES } from '../../../encoding/codec/client-protocol.js';
import { MAX_BATCH_KEYS } from '../../../database/commands/write-limits.js';

/** Limits of the binary protocol. The defaults suit a node with a few thousand clients. */
export interface TcpLimits {
  readonly maxConnections: number;
  readonly maxFrameBytes: number;
  /** The limit for all requests that are being received. */
  readonly maxBodiesBytes: number;
  readonly maxValueBytes: number;
  /** The limit for requests in flight on one connection. At the limit the server stops reading requests. */
  readonly maxInFlight: number;
  /** Reads of one connection that wait for the disk or other nodes. Each may hold a whole value. */
  readonly maxWaitingReads: number;
  readonly maxRanges: number;
  readonly maxBatchKeys: number;
  /** Output that waits for the peer. At this size the server stops reading requests. */
  readonly maxBufferedBytes: number;
  /** Output of all connections that waits for peers. At this size large answers are refused. */
  readonly maxUnreadBytes: number;
  readonly rangePageItems: number;
  readonly rangePageBytes: number;
  /** How long a new connection has to send a valid hello. */
  readonly helloTimeoutMs: number;
  /** How long a connection may be idle: no new request, none under way, no range. */
  readonly idleTimeoutMs: number;
  /** How long output may wait while the peer reads nothing. */
  readonly writeTimeoutMs: number;
  /** The same for a mirror that follows this node. */
  readonly mirrorWriteTimeoutMs: number;
  /** How long a frame may take, from its first byte to its last. */
  readonly frameTimeoutMs: number;
  /** A range without credits holds files on disk; after this long it ends with an error. */
  readonly rangeTimeoutMs: number;
  /** How long a connection stays after its last answer, until it is cut. */
  readonly lingerMs: number;
  /** How often the time-outs are checked. */
  readonly sweepMs: number;
}

export const DEFAULT_TCP_LIMITS: TcpLimits = {
  maxConnections: 10_000,
  maxFrameBytes: DEFAULT_MAX_FRAME_BYTES,
  maxBodiesBytes: 256 << 20,
  maxValueBytes: 1 << 20,
  maxInFlight: 1024,
  maxWaitingReads: 64,
  maxRanges: 64,
  maxBatchKeys: MAX_BATCH_KEYS,
  maxBufferedBytes: 1 << 20,
  maxUnreadBytes: 256 << 20,
  rangePageItems: 1000,
  rangePageBytes: 256 << 10,
  helloTimeoutMs: 5000,
  idleTimeoutMs: 600_000,
  writeTimeoutMs: 30_000,
  mirrorWriteTimeoutMs: 600_000,
  frameTimeoutMs: 60_000,
  rangeTimeoutMs: 60_000,
  lingerMs: 2000,
  sweepMs: 1000,
};
