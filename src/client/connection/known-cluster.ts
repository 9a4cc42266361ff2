// An address can pass to a node of another cluster, as happens with containers. A client that silently continued there
// would read and write other data. So the client remembers the cluster of its first connection, and compares each later
// connection with it.

import type { Channel, ServerHello } from './channel.ts';
import { HistoryGoneError } from '../errors.ts';

export class KnownCluster {
  /** Only with `sameCluster: false` may the client switch to another cluster. */
  readonly isRequired: boolean;
  #server: ServerHello | null = null;
  #left = new AbortController();

  constructor(isRequired: boolean) {
    this.isRequired = isRequired;
  }

  /** Aborts with a HistoryGoneError when the client leaves the cluster that it has now. */
  get left(): AbortSignal {
    return this.#left.signal;
  }

  /** False until the first connection. */
  get isKnown(): boolean {
    return this.#server !== null;
  }

  /** Whether the node serves the data that the client knows. */
  has(server: ServerHello): boolean {
    return this.#server === null || this.isSame(this.#server, server);
  }

  /** Whether two nodes serve the same data, as a source and its mirrors do. */
  isSame(known: ServerHello, server: ServerHello): boolean {
    const hasSameId = known.clusterId === server.clusterId;
    // A cluster that is rebuilt at the same addresses has the same id, but another first revision.
    if (known.store?.beganAt && server.store?.beganAt && known.store.beganAt !== server.store.beganAt) return false;
    return hasSameId || known.store?.isMirrored === true || server.store?.isMirrored === true;
  }

  /** A node that refuses the token names only the id of its cluster, or nothing. */
  hasId(clusterId: unknown): boolean {
    return this.#server === null || clusterId === undefined || clusterId === this.#server.clusterId;
  }

  describeOther({ endpoint, server }: Channel): string {
    const knownId = this.#server?.clusterId;
    const found = knownId === server.clusterId ? 'it was recreated' : `expected ${knownId}, found ${server.clusterId}`;
    return `${endpoint} belongs to another cluster than before (${found})`;
  }

  /** Records that the client now uses this connection. In another cluster, the client's watches and locks end. */
  take(channel: Channel): void {
    const { server } = channel;
    if (this.has(server)) {
      if (!this.#server?.store?.beganAt || server.store?.beganAt) this.#server = server;
      return;
    }
    const message = this.describeOther(channel);
    const detail = 'Because of `sameCluster: false`, the client continues there, and its watches and locks end.';
    process.emitWarning(message, { type: 'CairnWarning', code: 'CAIRN_OTHER_CLUSTER', detail });
    const left = this.#left;
    this.#server = server;
    this.#left = new AbortController();
    const begin = server.store?.beganAt ?? 0;
    const extra = { minRevision: begin, storeBegin: begin, otherCluster: true };
    left.abort(
      new HistoryGoneError('history_gone', `${message}; read your keys again from the new cluster`, 'refused', {
        extra,
      }),
    );
  }
}

/** A node of a mirror is no peer of its source's nodes, although both serve the same data. */
export function isPeerOf(one: ServerHello, other: ServerHello): boolean {
  return one.clusterId === other.clusterId && one.nodeId !== other.nodeId;
}
