// A `Node` has one partition count from opening to closing. So a split ends by closing the node and opening another
// node on the same data directory. This class does that within the process, behind the ports for clients, whose
// requests wait at the gate meanwhile (rule requests-wait-for-a-reopening).

import type { Logger } from '../../base/logger.ts';
import type { RequestHold } from '../../database/splits/participant.ts';
import { sleep, succeedsWithin } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { RequestGate } from '../api/request-gate.ts';
import type { NodeOptions } from './node-options.ts';
import type { Node } from './node.ts';
import type { ClientListeners } from './serve-clients.ts';

/** How long executing requests may go on before their node closes. A split has normally waited for them already. */
const GRACE_MS = 500;
/** How long requests wait for the new node to be ready. Then they wait for their own leaders, as after a restart. */
const READY_MS = 5000;
const READY_POLL_MS = 2;
const BEFORE_CLOSE_MS = 2000;

export type ReopeningHooks = Required<Pick<NodeOptions, 'holdRequests' | 'onReopen'>>;

export interface ReopeningOptions {
  /** `previous` is null at the start of the process. Otherwise it is the node that has just closed. */
  readonly open: (hooks: ReopeningHooks, previous: Node | null) => Promise<Node>;
  readonly gate: RequestGate;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs before a node closes, for at most BEFORE_CLOSE_MS. */
  readonly beforeClose?: (node: Node) => Promise<void>;
  /** No part of the process refers to the closed node any more. */
  readonly onReopened: () => void;
  /** The node could not be closed or opened. */
  readonly onFatal: (error: Error) => void;
}

export class ReopeningNode {
  readonly #options: ReopeningOptions;
  #node!: Node;
  #isOpen = false;
  /** Counts the openings, so that the hooks of a closed node have no effect. */
  #generation = 0;
  /** The holds of the current node. */
  #holds = new Set<RequestHold>();
  #isWanted = false;
  #clients: Pick<ClientListeners, 'prepare'> | null = null;
  #reopening: Promise<void> | null = null;
  #isStopping = false;

  private constructor(options: ReopeningOptions) {
    this.#options = options;
  }

  /** Rejects like `openNode`. */
  static async open(options: ReopeningOptions): Promise<ReopeningNode> {
    const node = new ReopeningNode(options);
    await node.#open(null);
    // Without ports, no client has to wait.
    while (node.#isWanted) {
      const holds = node.#holds;
      await node.close();
      await node.#open(node.#node);
      for (const hold of holds) hold.release();
    }
    return node;
  }

  /** During a reopening, this may be a node that has closed. */
  get current(): Node {
    return this.#node;
  }

  /** Call it when the ports serve `current`. Until then, a reopening waits. */
  serve(clients: Pick<ClientListeners, 'prepare'>): void {
    this.#clients = clients;
    this.#reopenIfWanted();
  }

  /** Resolves when the node has reopened, unless the process stops first. */
  reopen(): Promise<void> {
    this.#isWanted = true;
    this.#reopenIfWanted();
    return this.#reopening ?? Promise.resolve();
  }

  /**
   * The process stops. Finishes a reopening that has begun, begins no other, and holds no more requests. The next start
   * finishes an interrupted split. Resolves with false if no node is open, because the reopening has failed.
   */
  async settle(): Promise<boolean> {
    this.#isStopping = true;
    await this.#reopening;
    for (const hold of this.#holds) hold.release();
    return this.#isOpen;
  }

  /** Closes the current node. A second call has no effect. */
  async close(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#generation++;
    const { beforeClose, clock } = this.#options;
    if (beforeClose !== undefined) await succeedsWithin(clock, beforeClose(this.#node), BEFORE_CLOSE_MS);
    await this.#node.close();
  }

  async #open(previous: Node | null): Promise<void> {
    const generation = this.#generation;
    const isCurrent = (): boolean => generation === this.#generation && !this.#isStopping;
    this.#isWanted = false;
    this.#holds = new Set();
    const hooks: ReopeningHooks = {
      holdRequests: () => (isCurrent() ? this.holdRequests() : { drained: new Promise(() => {}), release() {} }),
      onReopen: () => {
        if (isCurrent()) void this.reopen();
      },
    };
    this.#node = await this.#options.open(hooks, previous);
    this.#isOpen = true;
  }

  /** The hold ends at the latest when the current node has reopened, or the process stops. */
  holdRequests(): RequestHold {
    const holds = this.#holds;
    const hold = this.#options.gate.hold();
    holds.add(hold);
    const release = (): void => {
      holds.delete(hold);
      hold.release();
    };
    return { drained: hold.drained, release };
  }

  #reopenIfWanted(): void {
    if (!this.#isWanted || this.#clients === null || this.#reopening !== null || this.#isStopping) return;
    const hold = this.#options.gate.hold();
    this.#reopening = this.#reopen(hold).then(
      () => {
        this.#reopening = null;
        // The new node may want to reopen too, and then the requests go on waiting.
        this.#reopenIfWanted();
        hold.release();
        this.#options.onReopened();
      },
      (error: unknown) => this.#options.onFatal(error as Error),
    );
  }

  async #reopen(hold: RequestHold): Promise<void> {
    const { gate, clock, logger, onFatal } = this.#options;
    const startedMs = clock.monotonicMs();
    const elapsedMs = (): number => Math.round(clock.monotonicMs() - startedMs);
    const holdsOfPrevious = this.#holds;
    const wasReady = this.#node.service.readiness().ready;
    this.#node.localService.keepReady();
    await succeedsWithin(clock, hold.drained, GRACE_MS);
    gate.endStreams();
    await this.close();
    const closedMs = elapsedMs();
    await this.#open(this.#node);
    const openedMs = elapsedMs();
    const node = this.#node;
    const switchPorts = this.#clients!.prepare(node);
    node.membership.start().catch(onFatal);
    if (wasReady) await this.#untilReady();
    gate.abortRequests();
    switchPorts();
    for (const each of holdsOfPrevious) each.release();
    const times = { closedMs, openedMs, elapsedMs: elapsedMs() };
    logger.info({ partitions: node.identity.partitions, ...times }, 'the node has reopened');
  }

  async #untilReady(): Promise<void> {
    const { clock } = this.#options;
    const overMs = clock.monotonicMs() + READY_MS;
    const isOver = (): boolean => this.#isStopping || this.#isWanted || clock.monotonicMs() >= overMs;
    while (!this.#node.service.readiness().ready && !isOver()) await sleep(clock, READY_POLL_MS);
  }
}
