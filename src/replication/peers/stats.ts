/** The counters of a transport, which count from its creation. */
const NO_COUNTS = {
  sentMessages: 0,
  sentFrames: 0,
  sentBytes: 0,
  receivedMessages: 0,
  receivedFrames: 0,
  receivedBytes: 0,
  /** Messages that were not sent, because there was no connection or the queue was full. */
  droppedMessages: 0,
  /** Messages that were dropped because the queue was full. */
  overflowedMessages: 0,
  sentRequests: 0,
  /** Requests of this node that were not sent, or that the peer refused unread. */
  refusedRequests: 0,
  /** Requests of this node that failed although the peer may have executed them. */
  unknownRequests: 0,
  receivedRequests: 0,
  /** Responses that were dropped because the queue was full. */
  lostAnswers: 0,
  /** Connections, of either direction, that this node ended for a fault of the other end. */
  refusedConnections: 0,
  /** Outgoing connections that were up and ended. */
  lostConnections: 0,
  bulkSentBytes: 0,
  bulkReceivedBytes: 0,
  /** Bulk streams, sent or received, that ended before their receiver's response. */
  brokenBulkStreams: 0,
};

export type PeerCounters = typeof NO_COUNTS;

export function newCounters(): PeerCounters {
  return { ...NO_COUNTS };
}

export interface PeerState {
  readonly nodeId: string;
  readonly up: boolean;
  /** The median of the last pings; null until measured. */
  readonly roundTripMs: number | null;
  readonly queuedBytes: number;
  /** Requests without a response. */
  readonly requests: number;
}

export interface PeerStats extends Readonly<PeerCounters> {
  readonly peers: readonly PeerState[];
  readonly incomingConnections: number;
  readonly bulkStreams: number;
}
