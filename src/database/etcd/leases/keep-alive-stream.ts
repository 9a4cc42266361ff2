import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { LeaseRequest, LeaseResponse } from '../../../encoding/codec/etcd-messages.ts';
import type { RequestHandler, ResponseStream } from '../streams.ts';

export const MAX_OPEN_KEEP_ALIVES = 256;

/** Runs the keep-alives of one stream concurrently, and responds in their order. An error ends the stream. */
export class KeepAliveStream implements RequestHandler<LeaseRequest> {
  readonly #stream: ResponseStream<LeaseResponse>;
  readonly #keepAlive: (request: LeaseRequest) => Promise<LeaseResponse>;
  /** Resolves when all requests so far have their response. */
  #responded = Promise.resolve();
  #openCount = 0;
  #isClosed = false;

  constructor(stream: ResponseStream<LeaseResponse>, keepAlive: (request: LeaseRequest) => Promise<LeaseResponse>) {
    this.#stream = stream;
    this.#keepAlive = keepAlive;
  }

  receive(request: LeaseRequest): Promise<void> | null {
    if (this.#isClosed) return null;
    this.#responded = this.#respondAfter(this.#responded, request);
    return ++this.#openCount < MAX_OPEN_KEEP_ALIVES ? null : this.#responded;
  }

  requestsEnded(): void {
    void this.#responded.then(() => this.#end(null));
  }

  close(): void {
    this.#isClosed = true;
  }

  async #respondAfter(earlier: Promise<void>, request: LeaseRequest): Promise<void> {
    const outcome = await this.#keepAlive(request).catch(errorOrThrow);
    await earlier;
    if (outcome instanceof CairnError) return this.#end(outcome);
    if (this.#isClosed) return;
    this.#stream.send(outcome);
    await this.#stream.whenWritable();
    this.#openCount--;
  }

  #end(error: CairnError | null): void {
    if (!this.#isClosed) this.#stream.end(error);
    this.#isClosed = true;
  }
}
