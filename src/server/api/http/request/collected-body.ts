// A body that arrives in several chunks takes memory from the budget. Without memory, the body waits with its socket
// paused. But a pause does not stop the chunks at once: each server delivers what it has already read, and
// uWebSockets.js goes on reading for as long as each read fills its buffer of 512 KiB. Fast clients can thus
// deliver many whole bodies in one turn of the event loop, also to paused sockets. These rules bound the memory:
// - A fast client's body reserves its whole length at once. The kernel's buffer for a new connection is then still
//   small, so the pause takes effect, and the body waits outside the node's memory.
// - Chunks that arrive during a wait count against the queue, and the body waits even if its last chunk has arrived.
// - A large body keeps its share until its request is answered. A write is copied into a log entry and a memtable, so
//   the next bodies must wait in their sockets meanwhile. A call of a plugin keeps its share only until the turn ends,
//   because the plugin's own requests need the same budget. The plugin's quota counts the body instead.
// - A large body waits while the node has stalled its writes. A rejection frees the share at once, so one short stall
//   would otherwise reject the whole queue of bodies.

import { MAX_MEMORY_WAIT_MS, SMALL_MESSAGE_BYTES } from '../../../../ports/memory-budget.ts';
import { BodyShare } from '../../body-share.ts';
import type { Exchange } from '../exchange.ts';
import { GrowingBuffer } from './growing-buffer.ts';

/** A client that delivers so much at once is fast. Other bodies grow in steps, whatever length they declare. */
const FAST_CHUNK_BYTES = 30 << 10;
/** One wait for a reservation replaces the waits of several steps. */
const MAX_RESERVATION_WAIT_MS = 3 * MAX_MEMORY_WAIT_MS;
/** A slower request may be waiting for a quorum or for locked keys. Other bodies must not time out then. */
const MAX_EXECUTING_MS = MAX_MEMORY_WAIT_MS / 2;
const STALL_CHECK_INTERVAL_MS = 20;
/** Shorter than the 4 seconds between two checks of uWebSockets.js. */
const RESTART_INTERVAL_MS = 3000;

/**
 * A body is *receiving* (`add`) or *waiting for memory* (`#waitWithChunk`) until all chunks are admitted. It is then
 * *waiting for the node* at the gate or during a stall (`#waitForNode`), and finally *executing* (`#execute`).
 */
export class CollectedBody {
  readonly #exchange: Exchange;
  readonly #share: BodyShare;
  readonly #maxBytes: number;
  readonly #use: (body: Uint8Array) => void;
  readonly #body = new GrowingBuffer();
  /** The chunks that wait for memory. */
  readonly #held = new GrowingBuffer();
  #mayReserve: boolean;
  #maxWaitMs = MAX_MEMORY_WAIT_MS;
  #isSocketPaused = false;
  #hasLastChunk = false;
  #isRestartScheduled = false;
  #endWaitForNode: (() => void) | null = null;

  /** `declaredBytes` is negative if the length is unknown. `use` gets the whole body, and must not throw. */
  constructor(exchange: Exchange, declaredBytes: number, limitBytes: number, use: (body: Uint8Array) => void) {
    this.#exchange = exchange;
    this.#share = new BodyShare(exchange.context);
    this.#share.memory.awaitClient(
      (reason) => this.fail(reason),
      () => this.#endReservation(),
    );
    this.#mayReserve = declaredBytes >= 0;
    this.#maxBytes = declaredBytes >= 0 ? declaredBytes : limitBytes;
    this.#use = use;
    exchange.onAborted = () => this.#release();
  }

  add(chunk: Uint8Array, isLast: boolean): void {
    this.#hasLastChunk = isLast;
    if (this.#share.isWaiting) return this.#waitWithChunk(chunk);
    // The last chunk begins no wait, because it frees the body's memory.
    if (isLast) return this.#endReceiving(chunk);
    this.#share.memory.progressed(chunk.length);
    if (this.#tryGrow(chunk.length)) this.#body.append(chunk, this.#share.memory.bytes);
    else this.#waitWithChunk(chunk);
  }

  fail(error: unknown): void {
    this.#release();
    this.#exchange.fail(error);
  }

  #tryGrow(chunkBytes: number): boolean {
    const length = this.#body.length + chunkBytes;
    const { bytes } = this.#share.memory;
    const reserves = this.#mayReserve && chunkBytes >= FAST_CHUNK_BYTES;
    if (!reserves && length <= bytes) return true;
    this.#maxWaitMs = reserves ? MAX_RESERVATION_WAIT_MS : MAX_MEMORY_WAIT_MS;
    return this.#share.grow(bytes, reserves ? this.#maxBytes : Math.min(this.#maxBytes, 2 * length)) === null;
  }

  /** The client is slower than it seemed. Returns false if its body needs the share anyway. */
  #endReservation(): boolean {
    const neededBytes = 2 * this.#body.length;
    if (neededBytes >= this.#share.memory.bytes || this.#share.isWaiting) return false;
    this.#mayReserve = false;
    this.#body.resize(neededBytes);
    this.#share.memory.resize(neededBytes);
    return true;
  }

  #waitWithChunk(chunk: Uint8Array): void {
    const held = this.#held;
    let { capacity } = held;
    if (held.length + chunk.length > capacity) {
      capacity = Math.min(2 * held.length + chunk.length, this.#maxBytes - this.#body.length);
      if (!this.#waitForMemory(capacity)) return;
    }
    held.append(chunk, capacity);
    // Each chunk may have started the server's timeout, which a pause stops.
    this.#exchange.response.pause();
    this.#isSocketPaused = true;
    if (!this.#isRestartScheduled) this.#restartTimeoutLater();
  }

  /** Returns false if the queue is full. The request has then been rejected. */
  #waitForMemory(heldBytes: number): boolean {
    const done = (refusal: unknown): void => (refusal === null ? this.#admitHeldChunks() : this.fail(refusal));
    const queueFull = this.#share.wait(heldBytes, this.#exchange.identity?.user, done, this.#maxWaitMs);
    if (queueFull !== null) this.fail(queueFull);
    return queueFull === null;
  }

  #admitHeldChunks(): void {
    const held = this.#held;
    if (!this.#tryGrow(held.length)) return void this.#waitForMemory(held.capacity);
    if (this.#hasLastChunk) return this.#endReceiving(held.bytes);
    this.#body.append(held.bytes, this.#share.memory.bytes);
    held.free();
    this.#resumeSocket();
  }

  #endReceiving(chunk: Uint8Array): void {
    const body = this.#body;
    body.append(chunk, body.length + chunk.length);
    this.#held.free();
    this.#resumeSocket();
    this.#share.memory.awaitClient(null);
    this.#waitForNode(0);
  }

  #waitForNode(stalledMs: number): void {
    const { context } = this.#exchange;
    if (context.gate.isHolding) return this.#waitAtGate();
    const { length, capacity } = this.#body;
    const mayWait = length > SMALL_MESSAGE_BYTES && stalledMs < MAX_EXECUTING_MS;
    if (!mayWait || !context.hasStalledWrites() || !this.#share.memory.tryGrow(capacity)) return this.#execute();
    const check = (): void => this.#waitForNode(stalledMs + STALL_CHECK_INTERVAL_MS);
    const timer = context.clock.setTimer(STALL_CHECK_INTERVAL_MS, check);
    this.#endWaitForNode = () => timer.cancel();
  }

  /** The body keeps its share, so that further large bodies wait in their sockets. */
  #waitAtGate(): void {
    const { memory } = this.#share;
    const { capacity } = this.#body;
    const unbudgetedBytes = memory.tryGrow(capacity) ? 0 : capacity - memory.bytes;
    try {
      this.#endWaitForNode = this.#exchange.context.gate.wait(unbudgetedBytes, () => this.#execute());
    } catch (error) {
      this.fail(error);
    }
  }

  #execute(): void {
    const body = this.#body;
    this.#exchange.onAborted = null;
    const endExecution = body.length > SMALL_MESSAGE_BYTES ? this.#keepShareWhileExecuting() : null;
    if (endExecution === null) this.#share.giveBack();
    this.#use(body.bytes);
    body.free();
    if (this.#exchange.stage === 'detached') endExecution?.();
  }

  /** Returns a function that gives the share back before the request is answered. */
  #keepShareWhileExecuting(): () => void {
    const { clock } = this.#exchange.context;
    const share = this.#share;
    const timer = clock.setTimer(MAX_EXECUTING_MS, () => share.giveBack());
    const endExecution = (): void => {
      timer.cancel();
      // The copies of a request that is answered at once can be collected only after this turn.
      clock.defer(() => share.giveBack());
    };
    this.#exchange.onFinished = endExecution;
    return endExecution;
  }

  /**
   * The server must not close the connection while the node is the one that waits. That includes the time of the
   * response, because a `resume` after the last chunk starts a timeout in uWebSockets.js.
   */
  #restartTimeoutLater(): void {
    const exchange = this.#exchange;
    this.#isRestartScheduled = true;
    exchange.context.clock.setTimer(RESTART_INTERVAL_MS, () => {
      this.#isRestartScheduled = false;
      if (!exchange.isOpen || !(this.#isSocketPaused || this.#hasLastChunk)) return;
      exchange.response.pause();
      exchange.response.resume();
      if (this.#isSocketPaused) exchange.response.pause();
      this.#restartTimeoutLater();
    });
  }

  #release(): void {
    this.#endWaitForNode?.();
    this.#share.giveBack();
    this.#body.free();
    this.#held.free();
    this.#resumeSocket();
  }

  #resumeSocket(): void {
    if (!this.#isSocketPaused || !this.#exchange.isOpen) return;
    this.#isSocketPaused = false;
    this.#exchange.response.resume();
  }
}
