// A long range sends hundreds of full pages a second. With new memory for each, V8 would collect its
// whole heap after about every hundredth page. So full pages are written from buffers that are used
// again once the system has taken their bytes.

import type { Connection } from '../../../ports/network.js';

/** Holds a page of the default size, with the item that ends it. */
const BUFFER_BYTES = 320 << 10;
/** A smaller page would hold too much unused memory while it waits for a slow client. */
const MIN_FRAME_BYTES = BUFFER_BYTES / 2;
/** The most buffers that a server keeps spare, and that a connection keeps track of. */
const MAX_BUFFERS = 8;

/** The buffers of one connection that its stream may still read. */
export class PageBuffers {
  readonly #stream: Pick<Connection, 'bufferedBytes'>;
  readonly #spare: Uint8Array[];
  readonly #lent: Uint8Array[] = [];

  /** All connections of a server share `spare`. */
  constructor(stream: Pick<Connection, 'bufferedBytes'>, spare: Uint8Array[]) {
    this.#stream = stream;
    this.#spare = spare;
  }

  /** Null if no buffer suits the frame. The caller writes it to the stream before the next call. */
  lend(frameBytes: number): Uint8Array | null {
    if (frameBytes < MIN_FRAME_BYTES || frameBytes > BUFFER_BYTES) return null;
    this.reclaim();
    const buffer = this.#spare.pop() ?? Buffer.allocUnsafeSlow(BUFFER_BYTES);
    if (this.#lent.length < MAX_BUFFERS) this.#lent.push(buffer);
    return buffer;
  }

  /** Makes the buffers spare, unless the stream has bytes left to send. */
  reclaim(): void {
    if (this.#lent.length === 0 || this.#stream.bufferedBytes > 0) return;
    this.#spare.push(...this.#lent.splice(0).slice(0, MAX_BUFFERS - this.#spare.length));
  }
}
