/** How much memory and time this node gives to its peers. */
export const DEFAULT_PEER_LIMITS = {
  /** The largest body of a frame. One message or request takes at most half of it. */
  maxFrameBytes: 40 << 20,
  /** A frame that has grown to this is closed, and the next begins. */
  frameTargetBytes: 1 << 20,
  /** A longer frame travels in parts, so that heartbeats can pass between them. */
  partBytes: 128 << 10,
  /** Queued output per peer. Requests and messages with entries may use 7/8, which leaves room for heartbeats. */
  maxQueuedBytes: 64 << 20,
  /** Requests in progress to one peer, and from one peer. */
  maxRequests: 16_384,
  /** Incoming connections. */
  maxConnections: 1024,
  maxBulkStreams: 16,
  /** Bytes of a bulk stream that its reader has not taken, or that the system has not sent. */
  maxBulkBufferedBytes: 1 << 20,
  bulkBytesPerSecond: 64 << 20,
  /** A bulk stream without progress ends after this time, even if the other end is alive. */
  bulkStallMs: 60_000,
  /** The receiver of a bulk stream must respond within this time after its end. */
  bulkResponseMs: 600_000,
  connectTimeoutMs: 2000,
  /** The hello of the other end must arrive within this time. */
  helloTimeoutMs: 2000,
  /** A frame must be complete within this time after its first byte. */
  frameTimeoutMs: 60_000,
  pingIntervalMs: 500,
  /** Round trips shorter than this are not added to timeouts. */
  nearMs: 10,
  /** A peer that has sent nothing for this time seems to be gone. It equals Raft's shortest election timeout. */
  goneMs: 1000,
  /** A connection without a sign of life ends after this time. */
  silentMs: 3000,
  minBackOffMs: 50,
  maxBackOffMs: 2000,
  /** A commit notice waits at most this long to share a frame with other output. */
  noticeDelayMs: 3,
  /** The backoff is reset after a connection has lasted this long. */
  healthyMs: 5000,
  /** How long a closing connection may take to send its last bytes. */
  lingerMs: 1000,
  /** How often addresses and time-outs are checked. */
  sweepMs: 100,
};

export type PeerLimits = Readonly<typeof DEFAULT_PEER_LIMITS>;
