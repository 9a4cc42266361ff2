// A connection stops reading requests for two reasons. At a limit, such as a full output, the connection is *paused*:
// its socket is not read, so TCP slows the client down. When clients have used up their time in a loop turn, the
// connection is *queued* behind other connections. That wait is short, so by itself it does not pause the socket.
import type { Connection } from '../../../ports/network.ts';

type State = 'flowing' | 'paused' | 'queued' | 'queuedAndPaused';

export class ReadFlow {
  /** True while the read loop runs. The loop must not be entered again, and it writes all responses when it ends. */
  isReading = false;
  hasPeerEnded = false;
  #state: State = 'flowing';
  readonly #stream: Connection;
  readonly #takeTurn: () => void;

  constructor(stream: Connection, onTurn: () => void) {
    this.#stream = stream;
    this.#takeTurn = () => {
      this.#state = this.isPaused ? 'paused' : 'flowing';
      onTurn();
    };
  }

  get isPaused(): boolean {
    return this.#state === 'paused' || this.#state === 'queuedAndPaused';
  }

  get isQueued(): boolean {
    return this.#state === 'queued' || this.#state === 'queuedAndPaused';
  }

  /** Whether the client has ended its input, and none of its requests waits to be read. */
  get isExhausted(): boolean {
    return this.hasPeerEnded && this.#state === 'flowing';
  }

  /** Returns true if a chunk of this size makes the connection join the queue. `onTurn` is called after the wait. */
  tryQueue(bytes: number): boolean {
    if (this.isQueued || this.#stream.tryHold?.(bytes, this.#takeTurn) !== true) return false;
    this.#state = this.isPaused ? 'queuedAndPaused' : 'queued';
    return true;
  }

  setPaused(isPaused: boolean): void {
    if (isPaused === this.isPaused) return;
    if (this.isQueued) this.#state = isPaused ? 'queuedAndPaused' : 'queued';
    else this.#state = isPaused ? 'paused' : 'flowing';
    if (isPaused) this.#stream.pause();
    else this.#stream.resume();
  }
}
