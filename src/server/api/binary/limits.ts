import { DEFAULT_MAX_FRAME_BYTES } from '../../../encoding/codec/client-protocol.ts';
import { MAX_BATCH_KEYS } from '../../../database/commands/write-limits.ts';

/** Limits of the binary protocol. The defaults suit a node with a few thousand clients. */
export const DEFAULT_TCP_LIMITS = {
  maxConnections: 10_000,
  maxFrameBytes: DEFAULT_MAX_FRAME_BYTES,
  maxValueBytes: 1 << 20,
  /** The limit for the writes in flight on one connection, and for its held gets. At a limit, reading stops. */
  maxInFlight: 1024,
  /** Reads of one connection that wait for the disk or other nodes. Each may hold a whole value. */
  maxWaitingReads: 64,
  /** A pipelined read also waits behind the earlier reads of its own client, whose default deadline is 15 seconds. */
  maxMemoryWaitMs: 12_000,
  /** The keys of one connection's gets that wait for a confirmation. These gets hold no value. */
  maxHeldKeyBytes: 256 << 10,
  /** The open ranges, watches and queries of one connection. */
  maxStreams: 200_000,
  /** The ranges of one connection that read pages at the same time. As many queries may run beside them. */
  maxRanges: 64,
  /** The ranges and queries of one connection that wait for their turn. */
  maxQueuedStreamBytes: 32 << 20,
  /** The ranges of one connection that wait for credits. */
  maxPausedRanges: 1024,
  /** The changes that the watches of one connection hold while its output is full. */
  maxDeferredBytes: 64 << 20,
  maxBatchKeys: MAX_BATCH_KEYS,
  /** Output that waits for the peer. At this size the server stops reading requests. */
  maxBufferedBytes: 1 << 20,
  rangePageItems: 1000,
  /** At most MAX_LINE_VALUE_BYTES, so that an item too large for a line ends its page (range-stream.ts). */
  rangePageBytes: 256 << 10,
  /** How long a new connection has to send a valid hello. */
  helloTimeoutMs: 5000,
  /** How long a connection may be idle: no new request, none under way, no range. */
  idleTimeoutMs: 600_000,
  /** How long output may wait while the peer reads nothing. */
  writeTimeoutMs: 30_000,
  /** The same for a mirror that follows this node. */
  mirrorWriteTimeoutMs: 600_000,
  /** How long a frame may take, from its first byte to its last. */
  frameTimeoutMs: 60_000,
  /** A range without credits holds files on disk; after this long it ends with an error. */
  rangeTimeoutMs: 60_000,
  /** How long a connection stays after its last answer, until it is cut. */
  lingerMs: 2000,
  /** How often the time-outs are checked. */
  sweepMs: 1000,
};

export type TcpLimits = Readonly<typeof DEFAULT_TCP_LIMITS>;
