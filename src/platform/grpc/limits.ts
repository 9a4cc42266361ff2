export const DEFAULT_GRPC_LIMITS = {
  maxConnections: 10_000,
  /** The limit for open calls on all connections. */
  maxCalls: 30_000,
  /** Public calls and rejected calls need no credentials, so they do not count against `maxCalls`. */
  maxPublicCalls: 1000,
  maxPublicMessageBytes: 1 << 10,
  /** This many rejected calls may wait for their streams to close. Further streams are reset at once. */
  maxRejectedCalls: 1000,
  /** Clients learn this limit from HTTP/2, and queue further calls. */
  maxCallsOfConnection: 10_000,
  maxHeaderBytes: 16 << 10,
  maxHeaders: 64,
  /** The flow-control windows. The default of HTTP/2 is 64 KiB, which costs a value of 1 MiB 16 round trips. */
  callWindowBytes: 2 << 20,
  connectionWindowBytes: 16 << 20,
  /**
   * A client that cancels more calls gets GOAWAY, and opens another connection for its next calls. Node.js 20 ignores
   * these two limits, and allows 1,000 at once and 33 a second.
   */
  resetBurst: 10_000,
  resetsPerSecond: 1000,
  /** A call is not writable while its client has not read this much. */
  maxUnreadBytesOfCall: 256 << 10,
  /** While the unread responses of all calls exceed this size, only small messages are sent. */
  maxUnreadBytes: 256 << 20,
  /** While `maxUnreadBytes` is exceeded, a call is reset if its client has read no message for this long. */
  unreadTimeoutMs: 10_000,
  /** How long a new connection may send nothing. In HTTP/1, its first headers may take as long again. */
  prefaceTimeoutMs: 10_000,
  /** How long `url-authority.ts` waits for a first call to repair, and how much it buffers. */
  firstCallTimeoutMs: 2000,
  maxHandshakeBytes: 256 << 10,
  /** How long a connection of HTTP/1 may stay open between two requests. */
  idleTimeoutMs: 600_000,
  /** A connection of HTTP/1 is closed if more requests wait for their responses. */
  maxPipelinedRequests: 32,
  /** How long a message may take, from its first byte to its last. For a unary call, the headers start this time. */
  messageTimeoutMs: 60_000,
  /** A connection is closed if its last ping has no response when the next ping is due. */
  pingIntervalMs: 30_000,
  /** How often the timeouts are checked. No call has a timer of its own. */
  sweepMs: 250,
};

export type GrpcLimits = Readonly<typeof DEFAULT_GRPC_LIMITS>;
