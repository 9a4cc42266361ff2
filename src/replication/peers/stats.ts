/** The counters of a transport, which count from its creation. */
const NO_COUNTS = {
  sentMessages: 0,
  sentFrames: 0,
  sentBytes: 0,
  receivedMessages: 0,
  receivedFrames: 0,
  receivedBytes: 0,
  /** Messages that were not sent: no connection, or too much output waits. */
  droppedMessages: 0,
  /** Dropped messages for which there was a connection. */
  overflowedMessages: 0,
  sentRequests: 0,
  /** Requests of this node that were not sent, or that the peer refused unread. */
  refusedRequests: 0,
  /** Requests of this node that failed although the peer may have executed them. */
  unknownRequests: 0,
  receivedRequests: 0,
  /** Responses to peers that were not sent because too much output waits. */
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
  /** Output that waits. */
  readonly queuedBytes: number;
  /** Requests without a response. */
  readonly requests: number;
}

export interface PeerStats extends Readonly<PeerCounters> {
  readonly peers: readonly PeerState[];
  readonly incomingConnections: number;
  readonly bulkStreams: number;
}
