// A load balancer needs time to notice that a node goes away, and the node needs its peers to finish its requests. So a
// node first reports that it is not ready, then serves for --shutdown-notice, and then drains its ports. A node that is
// being removed takes the same steps while it is still a member, because its peers reject it afterwards (rule
// planned-stop-pauses-no-write).

import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import { nodeOf } from '../../replication/cluster/members/cluster-map.ts';
import type { ReopeningNode } from './reopening-node.ts';
import type { ClientListeners } from './serve-clients.ts';

/** How long a node that shuts down waits until others lead its groups. */
const HAND_OVER_MS = 3000;
const CANCEL_POLL_MS = 500;

interface ShutdownOptions {
  readonly node: ReopeningNode;
  readonly clients: ClientListeners;
  readonly clock: Clock;
  readonly shutdownNoticeMs: number;
  readonly shutdownTimeoutMs: number;
  readonly onFatal: (error: Error) => void;
}

export class Shutdown {
  readonly #options: ShutdownOptions;
  #removal: 'none' | 'begun' | 'drained' = 'none';
  #isStopping = false;

  constructor(options: ShutdownOptions) {
    this.#options = options;
  }

  /** Resolves when the node can be closed. */
  async stop(): Promise<void> {
    const { node, clients, clock, shutdownNoticeMs, shutdownTimeoutMs } = this.#options;
    this.#isStopping = true;
    if (!(await node.settle())) return;
    const { host, membership } = node.current;
    this.#setRetired(true);
    // A removed node reaches no peer, so each request that it accepted would only time out.
    const noticeMs = membership.isRemoved ? 0 : shutdownNoticeMs;
    await Promise.all([host.leadership.handOver(HAND_OVER_MS), sleep(clock, noticeMs)]);
    await clients.drain(shutdownTimeoutMs);
  }

  /** Returns whether the node has finished its last request. The cluster map of `epoch` marks the node as leaving. */
  prepareRemoval(epoch: number): boolean {
    // Each call does this, because a split may have replaced the node.
    this.#setRetired(true);
    if (this.#removal === 'none') this.#leave(epoch).catch(this.#options.onFatal);
    return this.#removal === 'drained';
  }

  async #leave(epoch: number): Promise<void> {
    const { clients, clock, shutdownNoticeMs, shutdownTimeoutMs } = this.#options;
    this.#removal = 'begun';
    await sleep(clock, shutdownNoticeMs);
    if (this.#isStopping) return;
    if (this.#isCancelled(epoch)) {
      this.#removal = 'none';
      return this.#setRetired(false);
    }
    await clients.drainData(shutdownTimeoutMs);
    this.#removal = 'drained';
    for (; !this.#isStopping; await sleep(clock, CANCEL_POLL_MS)) {
      if (this.#isCancelled(epoch))
        throw new Error('the removal of this node was cancelled after its ports had closed; start the node again');
    }
  }

  /** `cairn node undrain` cancels a removal. */
  #isCancelled(epoch: number): boolean {
    const {
      membership: { map },
      identity,
    } = this.#options.node.current;
    return map !== null && map.epoch > epoch && (nodeOf(map, identity.nodeId)?.state ?? 'leaving') !== 'leaving';
  }

  #setRetired(isRetired: boolean): void {
    this.#options.node.current.localService.drain(isRetired);
    this.#options.clients.retire(isRetired);
  }
}
