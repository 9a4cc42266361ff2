import { errorOrThrow } from '../../../src/base/errors.ts';
import type { Outgoing, RequestHandler, ResponseStream } from '../../../src/database/etcd/streams.ts';
import { decodedResponse } from '../../../src/database/etcd/watch/events.ts';
import type { WatchRequest, WatchResponse } from '../../../src/encoding/codec/etcd-messages.ts';
import type { Fields } from '../../../src/encoding/codec/etcd-protocol.ts';
import type { Running } from '../host.ts';
import { arriving } from '../sim-client.ts';
import type { EtcdWorld } from './etcd-world.ts';
import { transmitted } from './messages.ts';
import { identityAt } from './users.ts';

/** One Watch call to one node. It takes the place of the gRPC stream, including its flow control. */
export class WatchConnection implements ResponseStream<WatchResponse> {
  isOpen = true;
  /** After a response, the stream is full for up to this long. */
  longestStallMs = 0;
  readonly #world: EtcdWorld;
  readonly #running: Running;
  readonly #onResponse: (response: WatchResponse) => void;
  #handler: RequestHandler<WatchRequest> | null = null;
  /** Resolves when the handler can take the next request. */
  #ready: Promise<void> = Promise.resolve();
  #stall: Promise<void> | null = null;

  constructor(world: EtcdWorld, running: Running, onResponse: (response: WatchResponse) => void) {
    this.#world = world;
    this.#running = running;
    this.#onResponse = onResponse;
  }

  request(fields: Fields<WatchRequest>): void {
    this.#ready = this.#ready.then(() =>
      this.#atNode(async () => {
        if (!this.isOpen) return;
        try {
          this.#handler ??= this.#running.node.etcd.watchStream(identityAt(this.#running), this);
          await this.#handler.receive(transmitted('WatchRequest', fields));
        } catch (error) {
          errorOrThrow(error);
          this.end();
        }
      }),
    );
  }

  send(outgoing: Outgoing<WatchResponse>): void {
    const fields = decodedResponse(outgoing);
    if (!this.isOpen || this.#running.hasEnded) return;
    this.#onResponse(transmitted('WatchResponse', fields));
    if (this.longestStallMs === 0) return;
    this.#stall ??= this.#world.pause(this.longestStallMs).then(() => this.#atNode(() => void (this.#stall = null)));
  }

  whenWritable(): Promise<void> | null {
    return this.#stall;
  }

  end(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    queueMicrotask(() => void this.#atNode(() => this.#handler?.close()));
  }

  #atNode(action: () => Promise<void> | void): Promise<void> {
    return arriving(this.#running, async () => action()).catch((error: unknown) => this.#world.scheduler.fail(error));
  }
}
