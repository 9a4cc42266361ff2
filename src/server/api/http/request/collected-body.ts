import { BodyShare } from '../../body-share.js';
import type { Exchange } from '../exchange.js';

const NO_BYTES = new Uint8Array(0);

/** A body that arrives in several chunks. Its socket is paused while the body waits for memory. */
export class CollectedBody {
  readonly #exchange: Exchange;
  readonly #share: BodyShare;
  readonly #maxBytes: number;
  readonly #body = new GrowingBuffer();
  /** The chunks that wait for memory. A server still delivers what it has read before the pause. */
  readonly #held = new GrowingBuffer();
  #isPaused = false;

  /** `maxBytes` is the declared length of the body, or the limit. */
  constructor(exchange: Exchange, maxBytes: number) {
    this.#exchange = exchange;
    this.#share = new BodyShare(exchange.context);
    this.#share.memory.awaitClient((reason) => this.fail(reason));
    this.#maxBytes = maxBytes;
    exchange.onAborted = () => this.#release();
  }

  add(chunk: Uint8Array): void {
    if (this.#share.isWaiting) return this.#hold(chunk);
    this.#share.memory.progressed(chunk.length);
    const body = this.#body;
    const length = body.length + chunk.length;
    const capacity = length <= body.capacity ? body.capacity : Math.max(length, Math.min(this.#maxBytes, length * 2));
    if (this.#share.grow(body.capacity, capacity) !== null) return this.#hold(chunk);
    body.append(chunk, capacity);
    this.#setPaused(false);
  }

  /** Returns the whole body. The last chunk never waits, because it frees the body's memory. */
  finish(chunk: Uint8Array): Uint8Array {
    const length = this.#body.length + this.#held.length + chunk.length;
    if (this.#held.length > 0) this.#body.append(this.#held.take(), length);
    this.#body.append(chunk, length);
    const bytes = this.#body.take();
    this.#release();
    return bytes;
  }

  fail(error: unknown): void {
    this.#release();
    this.#exchange.fail(error);
  }

  #hold(chunk: Uint8Array): void {
    const held = this.#held;
    if (held.length + chunk.length <= held.capacity) return held.append(chunk, held.capacity);
    const capacity = 2 * held.length + chunk.length;
    const queueFull = this.#share.wait(capacity, this.#exchange.identity?.user, (refusal) => {
      if (refusal === null) this.add(held.take());
      else this.fail(refusal);
    });
    if (queueFull !== null) return this.fail(queueFull);
    held.append(chunk, capacity);
    this.#setPaused(true);
  }

  #release(): void {
    this.#share.giveBack();
    this.#body.clear();
    this.#held.clear();
    this.#setPaused(false);
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused || !this.#exchange.isOpen) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#exchange.response.pause();
    else this.#exchange.response.resume();
  }
}

class GrowingBuffer {
  length = 0;
  #buffer = NO_BYTES;

  get capacity(): number {
    return this.#buffer.length;
  }

  /** Grows to `capacity` if the chunk does not fit. */
  append(chunk: Uint8Array, capacity: number): void {
    if (this.length + chunk.length > this.capacity) {
      const grown = new Uint8Array(capacity);
      grown.set(this.#buffer.subarray(0, this.length));
      this.#buffer = grown;
    }
    this.#buffer.set(chunk, this.length);
    this.length += chunk.length;
  }

  take(): Uint8Array {
    const bytes = this.#buffer.subarray(0, this.length);
    this.clear();
    return bytes;
  }

  clear(): void {
    this.#buffer = NO_BYTES;
    this.length = 0;
  }
}
