// The two sides of a streaming call, such as Watch. They are independent of the protocol that carries the messages.

import type { CairnError } from '../../base/errors.ts';
import type { Fields } from '../../encoding/codec/etcd-protocol.ts';
import type { SharedBytes } from '../../ports/grpc.ts';

/** The stream must release `encoded`, which has further fields of the response, even if the stream has closed. */
export type Outgoing<Response> = Fields<Response> & { readonly encoded?: SharedBytes };

/** The protocol implements this side. */
export interface ResponseStream<Response> {
  readonly isOpen: boolean;
  /** Encodes the response at once, and completes its header. The response is never dropped while the stream is open. */
  send(response: Fields<Response> | Outgoing<Response>): void;
  /** Resolves when the client has read enough of what was sent, or the stream has closed. Null if there is room now. */
  whenWritable(): Promise<void> | null;
  /** Tells the metrics of an error that does not end the call, such as the rejection of one watcher. */
  reportFailure?(error: unknown): void;
  /** Ends the call after the responses that were sent. */
  end(error: CairnError | null): void;
}

/** The keyspace implements this side. */
export interface RequestHandler<Request> {
  /** If it returns a promise, the protocol passes no further request until that promise has resolved. */
  receive(request: Request): Promise<void> | null;
  /** The client sends no more requests, but may still read. */
  requestsEnded(): void;
  /** Called once, when the call has ended for any reason. */
  close(): void;
}
