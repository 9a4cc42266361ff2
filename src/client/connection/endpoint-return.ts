// Users list the nearest endpoint first. A client leaves that endpoint after any failure, however short, and would then
// stay at a distant node for good. So it tries to return to the endpoint of its first connection, until that succeeds.

import { backOffMs } from '../../ports/backoff.ts';
import type { Channel } from './channel.ts';
import type { ClientPorts } from '../client-ports.ts';
import { askForMap, knowsAllLeaders, NOT_NEEDED, type MapAnswer } from './failover.ts';
import type { Endpoint } from './first-channel.ts';
import type { EndpointPool } from './pool.ts';

/** The pause before a try is a third of the absence so far, within these bounds, less a random part. */
const PAUSE_MS = { shortest: 5000, longest: 30_000 };
/** A node may know all leaders and still fail calls. If the client leaves it again so soon, the shortest pause doubles. */
const RELAPSE = { withinMs: 30_000, longestPauseMs: 300_000 };
/** A pause ends this soon after the loss of the connection, because only its timer would keep the process alive. */
const CHECK_MS = 1000;
/** New writes wait for those on the old connection, unless none of those has ended for `idleMs`. */
const HANDOVER = { checkMs: 10, idleMs: 1000 };

export class EndpointReturn {
  readonly #pool: EndpointPool;
  readonly #ports: ClientPorts;
  #home: Endpoint | null = null;
  #isRunning = false;
  #shortestPauseMs = PAUSE_MS.shortest;
  #returnedMs = -Infinity;

  constructor(pool: EndpointPool, ports: ClientPorts) {
    this.#pool = pool;
    this.#ports = ports;
  }

  /** Call it whenever the pool has a new channel. */
  connected(): void {
    this.#home ??= this.#pool.addresses.current;
    if (this.#isAway && !this.#isRunning) void this.#untilHome();
  }

  get #isAway(): boolean {
    return this.#pool.current?.usable === true && this.#pool.addresses.current !== this.#home;
  }

  async #untilHome(): Promise<void> {
    const { clock, random } = this.#ports;
    const leftMs = clock.monotonicMs();
    const isRelapse = leftMs - this.#returnedMs < RELAPSE.withinMs;
    this.#shortestPauseMs = isRelapse ? Math.min(2 * this.#shortestPauseMs, RELAPSE.longestPauseMs) : PAUSE_MS.shortest;
    this.#isRunning = true;
    while (this.#isAway) {
      const pauseMs = Math.max(this.#shortestPauseMs, Math.min(PAUSE_MS.longest, (clock.monotonicMs() - leftMs) / 3));
      for (let restMs = backOffMs(random, pauseMs, pauseMs, 1); restMs > 0 && this.#isAway; restMs -= CHECK_MS)
        await this.#pool.sleep(Math.min(restMs, CHECK_MS));
      if (this.#isAway) await this.#tryToReturn(this.#pool.current!);
    }
    this.#isRunning = false;
  }

  async #tryToReturn(away: Channel): Promise<void> {
    const opened = await this.#pool.connectElsewhere(away.server, this.#home!);
    if (opened === null) return;
    const { channel } = opened;
    if (!(await canServe(channel)) || this.#pool.ready !== away) return channel.destroy(NOT_NEEDED);
    const releaseWrites = channel.holdWrites();
    this.#pool.adopt(opened);
    this.#returnedMs = this.#ports.clock.monotonicMs();
    away.end();
    await this.#untilWritesEnd(away);
    releaseWrites();
  }

  async #untilWritesEnd(channel: Channel): Promise<void> {
    for (let idleMs = 0, count = channel.writeCount; count > 0 && idleMs < HANDOVER.idleMs + channel.roundTripMs;) {
      await this.#pool.sleep(HANDOVER.checkMs);
      const { writeCount } = channel;
      idleMs = writeCount < count ? 0 : idleMs + HANDOVER.checkMs;
      count = writeCount;
    }
  }
}

/**
 * The map of a node that was removed, or is still joining, does not list that node. A node names no voters for a
 * partition while its replica catches up, and gets would wait for that replica.
 */
async function canServe(channel: Channel): Promise<boolean> {
  if (!channel.usable) return false;
  const map = await new Promise<MapAnswer | null>((resolve) => askForMap(channel, resolve));
  if (map?.nodes?.some(({ nodeId }) => nodeId === channel.server.nodeId) !== true) return false;
  return knowsAllLeaders(map) && (map.voters ?? []).every(({ nodes }) => nodes?.length);
}
