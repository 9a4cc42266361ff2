import { StringDecoder } from 'node:string_decoder';
import type { Logger } from '../../base/logger.ts';
import type { Clock } from '../../ports/clock.ts';

export const MAX_OUTPUT_LINES_PER_SECOND = 200;
export const MAX_OUTPUT_LINE_LENGTH = 4096;

/**
 * Turns what a plugin writes to one of its standard streams into lines of the node's log. What
 * exceeds the limits is dropped without being decoded, so a plugin that prints in a loop fills
 * neither the log nor the node's memory.
 */
export class PluginOutput {
  readonly #fields: { readonly plugin: string; readonly stream: 'stdout' | 'stderr' };
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #decoder = new StringDecoder();
  #line = '';
  #secondEndsMs = 0;
  #linesLeft = 0;
  #droppedBytes = 0;

  constructor(plugin: string, stream: 'stdout' | 'stderr', logger: Logger, clock: Pick<Clock, 'monotonicMs'>) {
    this.#fields = { plugin, stream };
    this.#logger = logger;
    this.#clock = clock;
  }

  write(chunk: Buffer): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#secondEndsMs) {
      this.#reportDropped();
      this.#secondEndsMs = nowMs + 1000;
      this.#linesLeft = MAX_OUTPUT_LINES_PER_SECOND;
    }
    let at = 0;
    while (at < chunk.length && this.#linesLeft > 0) {
      const lineFeed = chunk.indexOf(0x0a, at);
      const end = lineFeed === -1 ? chunk.length : lineFeed + 1;
      if (this.#line.length < MAX_OUTPUT_LINE_LENGTH) this.#line += this.#decoder.write(chunk.subarray(at, end));
      if (lineFeed !== -1) this.#endLine();
      at = end;
    }
    this.#droppedBytes += chunk.length - at;
  }

  end(): void {
    this.#endLine();
    this.#reportDropped();
  }

  #endLine(): void {
    const line = (this.#line + this.#decoder.end()).slice(0, MAX_OUTPUT_LINE_LENGTH).trimEnd();
    this.#line = '';
    this.#linesLeft--;
    if (line !== '') this.#logger[this.#fields.stream === 'stdout' ? 'info' : 'warn'](this.#fields, line);
  }

  #reportDropped(): void {
    if (this.#droppedBytes === 0) return;
    const message = `a plugin prints more than ${MAX_OUTPUT_LINES_PER_SECOND} lines in a second; the rest is dropped`;
    this.#logger.warn({ ...this.#fields, droppedBytes: this.#droppedBytes }, message);
    this.#droppedBytes = 0;
  }
}
