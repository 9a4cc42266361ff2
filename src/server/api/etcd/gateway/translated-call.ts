import { CairnError, errorOrThrow } from '../../../../base/errors.ts';
import { MAX_ETCD_REQUEST_BYTES } from '../../../../database/commands/etcd/spec.ts';
import { jsonOfProtobuf, protobufOfJson } from '../../../../encoding/codec/etcd-protojson.ts';
import type { GrpcCall, GrpcFailure, GrpcReceiver, JsonCall, SharedBytes } from '../../../../ports/grpc.ts';
import type { MemoryShare } from '../../../../ports/memory-budget.ts';
import { jsonKeepAliveFailure } from '../failures.ts';
import type { Method } from '../method.ts';
import { METHODS } from '../table.ts';
import type { Route } from './routes.ts';

/** Stands between a JSON call and the receiver of a gRPC call, and translates the messages in both directions. */
export class TranslatedCall implements GrpcCall, GrpcReceiver {
  readonly id: number;
  readonly isPublic: boolean;
  readonly isUnary: boolean;
  readonly #call: JsonCall;
  readonly #grpcPath: string;
  readonly #messages: Pick<Method, 'request' | 'response'>;
  readonly #receiver: GrpcReceiver;
  #hasRequest = false;

  constructor(call: JsonCall, route: Route | undefined, receiverOf: (call: GrpcCall) => GrpcReceiver) {
    this.id = call.id;
    this.#call = call;
    this.#grpcPath = route?.grpcPath ?? '';
    this.#messages = METHODS[this.#grpcPath] ?? { request: 'Empty', response: 'Empty' };
    call.toJson = (message, rest) => jsonOfProtobuf(this.#messages.response, message, rest);
    this.#receiver = receiverOf(this);
    this.isPublic = this.#receiver.isPublic;
    this.isUnary = route?.hasOneRequest ?? true;
  }

  // --- What the JSON call reports ---

  get user(): string | undefined {
    return this.#receiver.user;
  }

  begin(): void {
    this.#receiver.begin();
  }

  receive(json: Uint8Array): void {
    this.#hasRequest = true;
    let message: Uint8Array;
    try {
      message = protobufOfJson(this.#messages.request, json);
    } catch (error) {
      return this.fail(errorOrThrow(error));
    }
    if (message.length <= MAX_ETCD_REQUEST_BYTES) this.#receiver.receive(message);
    else this.fail(new CairnError('too_large', `the request exceeds the limit of ${MAX_ETCD_REQUEST_BYTES} bytes`));
  }

  requestsEnded(): void {
    // An empty body is a request without fields.
    if (this.isUnary && !this.#hasRequest) this.#receiver.receive(new Uint8Array());
    if (this.isOpen) this.#receiver.requestsEnded();
  }

  fail(error: CairnError): void {
    // gRPC reports an incomplete message as an internal error. Incomplete JSON is the client's mistake.
    this.#receiver.fail(error.code === 'protocol_error' ? new CairnError('invalid_json', error.message) : error);
  }

  aborted(): void {
    this.#receiver.aborted();
  }

  // --- What the receiver calls ---

  get isOpen(): boolean {
    return this.#call.isOpen;
  }

  header(name: string): string {
    if (name === ':path') return this.#grpcPath;
    return this.#call.header(`grpc-metadata-${name}`) || this.#call.header(name);
  }

  pause(): void {
    this.#call.pause();
  }

  resume(): void {
    this.#call.resume();
  }

  takeRequestShare(): MemoryShare {
    return this.#call.takeRequestShare();
  }

  send(message: Uint8Array, rest?: SharedBytes): boolean {
    return this.#call.send(message, rest);
  }

  sendLast(message: Uint8Array, rest?: SharedBytes): boolean {
    return this.#call.sendLast(message, rest);
  }

  whenWritable(): Promise<void> | null {
    return this.#call.whenWritable();
  }

  end(failure: GrpcFailure | null): void {
    const isKeepAlive = this.#messages.request === 'LeaseKeepAliveRequest';
    this.#call.end(failure !== null && isKeepAlive ? jsonKeepAliveFailure(failure) : failure);
  }
}
