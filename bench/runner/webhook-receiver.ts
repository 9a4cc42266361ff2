import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';

const SILENCE_LIMIT_MS = 60_000;

interface Batch {
  readonly revision: number;
  readonly changes: readonly { readonly key: string; readonly revision: number }[];
}

/** An HTTP server that parses the batches of one feed, skips repeats, and counts the changes. */
export class WebhookReceiver {
  /** The changes that have arrived, each counted once. */
  changes = 0;
  /** Called for the first arrival of each change. */
  onChange: (key: string) => void = () => undefined;
  #handledUpTo = 0;
  #disorder: Error | null = null;
  #onBatch: () => void = () => undefined;
  readonly #server = http.createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      this.#handle((JSON.parse(Buffer.concat(chunks).toString()) as { data: Batch }).data);
      response.writeHead(204).end();
      this.#onBatch();
    });
  });

  static async start(): Promise<WebhookReceiver> {
    const receiver = new WebhookReceiver();
    await once(receiver.#server.listen(0, '127.0.0.1').unref(), 'listening');
    return receiver;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/changes`;
  }

  /** Resolves when the feed has sent everything up to this revision. Rejects if that was out of order. */
  async reach(revision: number): Promise<void> {
    if (this.#handledUpTo < revision) {
      await new Promise<void>((resolve, reject) => {
        const timer = setTimeout(() => {
          reject(new Error(`expected changes up to @${revision}, found none behind @${this.#handledUpTo}`));
        }, SILENCE_LIMIT_MS);
        this.#onBatch = () => {
          if (this.#handledUpTo < revision) return void timer.refresh();
          this.#onBatch = () => undefined;
          clearTimeout(timer);
          resolve();
        };
      });
    }
    if (this.#disorder !== null) throw this.#disorder;
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  #handle(batch: Batch): void {
    let last = 0;
    for (const { key, revision } of batch.changes) {
      if (revision < last) this.#disorder ??= new Error(`expected rising revisions, found @${revision} after @${last}`);
      last = revision;
      if (revision <= this.#handledUpTo) continue;
      this.changes++;
      this.onChange(key);
    }
    this.#handledUpTo = Math.max(this.#handledUpTo, batch.revision);
  }
}
