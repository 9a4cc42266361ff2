import { once } from 'node:events';
import { request, type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import type { TestContext } from 'node:test';
import { afterwards } from '../../../integration/data-directory.ts';

/** A server-sent event. */
export interface SentEvent {
  readonly event: string;
  /** '' without one. */
  readonly id: string;
  /** JSON text as it came. */
  readonly text: string;
  readonly data: Readonly<Record<string, unknown>>;
}

/** A client of `GET /api/v1/watch`. It takes bytes from the connection only when the test wants an event. */
export class EventReader {
  readonly response: IncomingMessage;
  readonly #chunks: AsyncIterator<string, undefined>;
  #text = '';

  private constructor(response: IncomingMessage) {
    this.response = response;
    response.setEncoding('utf8');
    this.#chunks = (response as AsyncIterable<string>)[Symbol.asyncIterator]() as AsyncIterator<string, undefined>;
  }

  /** Resolves when the answer begins. The watch tells all that is written after that. */
  static async open(
    t: TestContext,
    port: number,
    query: string,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<EventReader> {
    const asked = request({ host: '127.0.0.1', port, path: `/api/v1/watch?${query}`, headers, agent: false });
    asked.end();
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
    response.on('error', () => undefined);
    afterwards(t, () => response.destroy());
    return new EventReader(response);
  }

  get status(): number {
    return this.response.statusCode!;
  }

  get headers(): IncomingHttpHeaders {
    return this.response.headers;
  }

  /** The next event, or null at the end of the stream. */
  async next(): Promise<SentEvent | null> {
    for (;;) {
      const end = this.#text.indexOf('\n\n');
      if (end === -1) {
        const chunk = await this.#chunks.next();
        if (chunk.done === true) return null;
        this.#text += chunk.value;
        continue;
      }
      const fields = new Map(
        this.#text
          .slice(0, end)
          .split('\n')
          .map((line) => [line.slice(0, line.indexOf(': ')), line.slice(line.indexOf(': ') + 2)]),
      );
      this.#text = this.#text.slice(end + 2);
      const text = fields.get('data');
      // The first lines say when to reconnect.
      if (text === undefined) continue;
      const data = JSON.parse(text) as Record<string, unknown>;
      return { event: fields.get('event')!, id: fields.get('id') ?? '', text, data };
    }
  }

  /** The next events about keys. On a busy machine the node may have to say that it can tell nothing for a moment. */
  async take(count: number): Promise<SentEvent[]> {
    const events: SentEvent[] = [];
    while (events.length < count) {
      const event = await this.next();
      if (event === null) throw new Error(`expected ${count} events, found the end after ${events.length}`);
      if (event.event !== 'progress' && event.event !== 'stalled') events.push(event);
    }
    return events;
  }

  /** All that is left. */
  async body(): Promise<string> {
    let text = this.#text;
    for (let chunk = await this.#chunks.next(); chunk.done !== true; chunk = await this.#chunks.next()) {
      text += chunk.value;
    }
    return text;
  }

  close(): void {
    this.response.destroy();
  }
}
