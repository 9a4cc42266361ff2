import { CairnError } from '../../base/errors.ts';
import { parseJsonText } from '../../base/parse-json.ts';
import { encodeError } from '../../encoding/codec/client-protocol.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';

/** Writes a value to bytes and reads it again. */
export interface Codec<T> {
  encode(value: T): Uint8Array;
  /** Throws `protocol_error`. Byte fields of the value may be views of `bytes`. */
  decode(bytes: Uint8Array): T;
}

/** One kind of request between nodes. */
export interface Rpc<Request, Response> {
  /** Its number in the enum Rpc of proto/peer.proto. */
  readonly number: number;
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
  /** The request ends early if its node seems to be gone, because the caller can repeat it at a new leader. */
  readonly isRepeatable?: true;
}

/**
 * Calls another node. Rejects with the error that the node responded with; with `unavailable` when
 * it certainly did not get the request; with `deadline_exceeded` and the extra `outcome: 'unknown'`
 * when nobody knows. A request is never delivered twice. `timeoutMs` is the time that the node has to
 * respond. The round trip to it is added.
 */
export type PeerCall = <Request, Response>(
  rpc: Rpc<Request, Response>,
  nodeId: string,
  request: Request,
  timeoutMs: number,
) => Promise<Response>;

/**
 * Throws or rejects with a CairnError, which the other node gets; anything else ends the process.
 */
export type Handler<Request, Response, From = string> = (
  request: Request,
  from: From,
  timeoutMs: number,
) => Promise<Response>;

/** Bytes that the users of the request read and write themselves. */
export const BYTES: Codec<Uint8Array> = { encode: (bytes) => bytes, decode: (bytes) => bytes };
/** The codec of an empty body. */
export const NOTHING: Codec<null> = { encode: () => new Uint8Array(0), decode: () => null };

/**
 * The JSON codec of rare requests. `expected` names the value in errors. They do not show what was
 * found, as it may have secrets.
 */
export function jsonCodec<T extends object>(expected: string, isWhole: (value: T) => boolean = () => true): Codec<T> {
  return {
    encode: (value) => Buffer.from(JSON.stringify(value)),
    decode(bytes) {
      try {
        const value = parseJsonText(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8')) as T;
        if (typeof value === 'object' && value !== null && isWhole(value)) return value;
      } catch {
        // Reported below.
      }
      throw new CairnError('protocol_error', `another node sent a message that cannot be read as ${expected}`);
    },
  };
}

/** An undecoded request. Its body is a view of the received frame. */
export interface ReceivedCall {
  readonly rpc: number;
  readonly body: Uint8Array;
  readonly timeoutMs: number;
}

export interface WireResponse {
  readonly body: Uint8Array;
  /** A value of the enum AnswerStatus. */
  readonly status: number;
}

/** The handlers of the RPCs that a node serves. `From` names the caller. */
export class PeerRequests<From = string> {
  readonly #handlers = new Map<number, (request: ReceivedCall, from: From) => Promise<WireResponse>>();

  serve<Request, Response>(rpc: Rpc<Request, Response>, handler: Handler<Request, Response, From>): void {
    this.#handlers.set(rpc.number, async ({ body, timeoutMs }, from) => {
      try {
        const response = await handler(rpc.request.decode(body), from, timeoutMs);
        return { body: rpc.response.encode(response), status: peerWire.AnswerStatus.ANSWERED };
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        return failed(error);
      }
    });
  }

  /** Rejects only with fatal errors, which must end the process. */
  handle(request: ReceivedCall, from: From): Promise<WireResponse> {
    const handler = this.#handlers.get(request.rpc);
    if (handler !== undefined) return handler(request, from);
    const text =
      `this node does not know RPC ${request.rpc}; ` +
      'it may run an older release than the node that sent the request';
    return Promise.resolve(failed(new CairnError('not_implemented', text)));
  }
}

function failed(error: CairnError): WireResponse {
  return { body: encodeError(error), status: peerWire.AnswerStatus.FAILED };
}
