// Only the replicator requests read timestamps from the source, and the replicator runs on the leader of the meta
// group. So every node of the mirror asks that leader for the timestamp of a linearizable read. Each node also polls
// the leader for the newest timestamp, and for whether the source is reachable.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Revision } from '../../base/times.ts';
import { jsonRpc, RpcEndpoint } from '../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import { nextTurn } from '../../ports/slice.ts';
import type { SourceReplicator } from './source-replicator.ts';
import type { MirrorContext } from './context.ts';

type ContactRequest = { readonly kind: 'instant' } | { readonly kind: 'news' };

interface ContactResponse {
  /** Why the source is unreachable, or null. */
  readonly error: string | null;
  /** The source had no change above `revision` at `ageMs` before this response. */
  readonly instant: { readonly revision: Revision; readonly ageMs: number } | null;
}

const MIRROR_CONTACT = jsonRpc<ContactRequest, ContactResponse>(peerWire.Rpc.MIRROR_CONTACT, 'the source', {
  instant: () => true,
  news: () => true,
});

/** The maximum number of timestamp requests in flight. Further reads share the next request. */
const MAX_IN_FLIGHT = 4;
const REFRESH_TIMEOUT_MS = 2000;

export class Contact {
  /** Why the source was unreachable when this node last asked, or null. */
  error: string | null = 'this node has had no contact with its source since it started';
  readonly #context: MirrorContext;
  /** Returns the replicator on this node, or the reason why there is none. */
  readonly #replicator: () => SourceReplicator | string;
  readonly #endpoint: RpcEndpoint<ContactRequest, ContactResponse>;
  readonly #permits = new Semaphore(MAX_IN_FLIGHT);
  /** The timestamp request that has not been sent yet. */
  #next: Promise<Revision> | null = null;

  constructor(context: MirrorContext, replicator: () => SourceReplicator | string) {
    this.#context = context;
    this.#replicator = replicator;
    this.#endpoint = new RpcEndpoint(context, MIRROR_CONTACT, context.requestTimeoutMs, (request) =>
      this.#handle(request),
    );
  }

  /** A read timestamp that the source takes during this call. Rejects with `unavailable`. */
  readTimestamp(): Promise<Revision> {
    return (this.#next ??= this.#askSoon());
  }

  /** Learns the newest read timestamp, and whether the source answers. It never rejects. */
  async refresh(): Promise<void> {
    const { host } = this.#context;
    try {
      const leader = host.leaderOf(host.meta);
      if (leader === null) throw new CairnError('unavailable', 'the nodes of this mirror have no leader');
      await this.#ask(() => this.#endpoint.call(leader, { kind: 'news' }, REFRESH_TIMEOUT_MS));
    } catch (error) {
      this.error = errorOrThrow(error).message;
    }
  }

  async #askSoon(): Promise<Revision> {
    await nextTurn(this.#context.clock);
    if (!this.#permits.tryAcquire()) await this.#permits.acquire();
    this.#next = null;
    const asking = this.#ask(() => this.#endpoint.callLeader({ kind: 'instant' })).catch((error: unknown) => ({
      error: errorOrThrow(error).message,
      instant: null,
    }));
    const { error, instant } = await asking.finally(() => this.#permits.release());
    if (error === null && instant !== null) return instant.revision;
    throw new CairnError(
      'unavailable',
      `${error ?? 'the source does not answer'}; a stale read works without the source`,
    );
  }

  async #ask(call: () => Promise<ContactResponse>): Promise<ContactResponse> {
    const { clock, staleness } = this.#context;
    const sentMs = clock.monotonicMs();
    const response = await call();
    const { error, instant } = response;
    this.error = error;
    if (instant !== null) staleness.recordTimestamp({ revision: instant.revision, asOfMs: sentMs - instant.ageMs });
    return response;
  }

  async #handle({ kind }: ContactRequest): Promise<ContactResponse> {
    const { host, clock, staleness } = this.#context;
    if (!host.meta.isServing) throw host.notServing(host.meta);
    const replicator = this.#replicator();
    if (typeof replicator === 'string') return { error: replicator, instant: null };
    if (kind === 'instant' && replicator.error === null) {
      return { error: null, instant: { revision: await replicator.readTimestamp(), ageMs: 0 } };
    }
    const { newest } = staleness;
    const instant = newest && { revision: newest.revision, ageMs: clock.monotonicMs() - newest.asOfMs };
    return { error: replicator.error ?? (newest === null ? 'this mirror is connecting to its source' : null), instant };
  }
}
