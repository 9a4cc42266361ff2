// A gRPC server without its methods: calls that carry messages as bytes in both directions, and end with a status.

import type { CairnError } from '../base/errors.ts';
import type { MemoryBudget, MemoryShare } from './memory-budget.ts';
import type { Certified } from './network.ts';

/** How long a call waits for memory, unless its own deadline is earlier. Few clients repeat a rejected call. */
export const MAX_GRPC_MEMORY_WAIT_MS = 30_000;

export const GRPC_CODES = {
  ok: 0,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;

export interface GrpcFailure {
  readonly code: number;
  readonly message: string;
  /** The explanation of a fixed `message`. It is sent as the trailer `cairn-detail`. */
  readonly detail?: string;
}

export interface Grpc {
  readonly scheme: 'http' | 'https';
  /** Rejects with `configuration` if the port is taken. Port 0 picks a free port. */
  listen(host: string, port: number, service: GrpcService): Promise<GrpcListener>;
}

export interface GrpcService {
  readonly maxMessageBytes: number;
  readonly memory: MemoryBudget;
  /** Called for each connection. Returns the function that makes the receiver for each of its calls. */
  connected(client: GrpcClient): (call: GrpcCall) => GrpcReceiver;
  /** Like `connected`, for the HTTP requests that are not gRPC. */
  connectedJson(client: GrpcClient): (call: JsonCall) => GrpcReceiver;
}

export interface GrpcListener {
  readonly port: number;
  /** Sends GOAWAY to these clients, or closes their HTTP/1 connections after the current response. Open calls go on. */
  letGo(isChosen: (client: GrpcClient) => boolean): void;
  /** Accepts no more connections, and sends GOAWAY. Resolves when all calls have ended. */
  drain(): Promise<void>;
  /** Ends all connections at once. */
  close(): void;
}

export interface GrpcClient extends Certified {
  /** `address:port`. */
  readonly peer: string;
}

/** Encoded fields that end a message. Many calls may send the same chunks, whose owner accounts for their memory. */
export interface SharedBytes {
  /** Each chunk consists of whole fields, and never changes. */
  readonly chunks: readonly Uint8Array[];
  /** Called once for each message, when the chunks have left the node or will never be sent. */
  release(): void;
}

/** After the call has ended, its methods have no effect. */
export interface GrpcCall {
  /** Unique within the connection. */
  readonly id: number;
  readonly isOpen: boolean;
  /** A header, such as `:path` or an entry of the metadata. Returns '' if it is absent. */
  header(name: string): string;
  /** Holds back further messages until `resume`. */
  pause(): void;
  resume(): void;
  /** Within `receive`, takes over the share of the message, which may be empty. The caller must release the share. */
  takeRequestShare(): MemoryShare;
  /** Copies `message`, but not `rest`. Returns false and sends nothing if there is no memory for the copy. */
  send(message: Uint8Array, rest?: SharedBytes): boolean;
  /** Like `send`, but also ends the call successfully. */
  sendLast(message: Uint8Array, rest?: SharedBytes): boolean;
  /** Resolves when the client has read enough, or the call has ended. Null if there is room now. */
  whenWritable(): Promise<void> | null;
  /** Ends the call after the messages that were sent. */
  end(failure: GrpcFailure | null): void;
}

/** An HTTP request whose messages are JSON objects. A failure becomes an HTTP status and a JSON body. */
export interface JsonCall extends GrpcCall {
  readonly headerNames: readonly string[];
  /** These headers can be changed until the first response is sent. */
  readonly responseHeaders: Record<string, string>;
  /** Set this to send each message as a line `{"result":...}`. By default, a single message is the whole body. */
  isStream: boolean;
  /** Set this to translate each sent message into slices of JSON, on demand. By default, a message is JSON already. */
  toJson: (message: Uint8Array, rest: readonly Uint8Array[]) => Iterable<Uint8Array>;
  /** Ends the call with a short body that is not a message. */
  respond(status: number, body: string): void;
}

/** No method is called after the call has ended. */
export interface GrpcReceiver {
  /** Anybody may make this call, so it has the small limits of public calls. */
  readonly isPublic: boolean;
  /** The call must send one message in time. Whatever follows that message is discarded. */
  readonly isUnary: boolean;
  /** Calls that wait for memory are served round robin by this name. */
  readonly user?: string | undefined;
  /** The call is within the limits of the server, and its messages follow. */
  begin(): void;
  /** The bytes never change. */
  receive(message: Uint8Array): void;
  requestsEnded(): void;
  /** The call breaks the protocol or a limit. The receiver must end the call. */
  fail(error: CairnError): void;
  /** The call was cancelled, has passed its `grpc-timeout`, or has lost its connection. */
  aborted(): void;
}
