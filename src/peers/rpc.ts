import { CairnError } from '../base/errors.js';
import { encodeError } from '../codec/client-protocol.js';
import { peerWire } from '../codec/peer-protocol.js';

/** Writes a value to bytes and reads it again. */
export interface Codec<T> {
  encode(value: T): Uint8Array;
  /** Throws `protocol_error`. Byte fields of the value may be views of `bytes`. */
  decode(bytes: Uint8Array): T;
}

/** One kind of question that nodes ask each other. */
export interface Rpc<Question, Answer> {
  /** Its number in the enum Rpc of proto/peer.proto. */
  readonly number: number;
  readonly question: Codec<Question>;
  readonly answer: Codec<Answer>;
}

/**
 * Asks another node. Rejects with the error that the node answered; with `unavailable` when it
 * certainly did not get the question; with `deadline_exceeded` and the extra `outcome: 'unknown'`
 * when nobody knows. A question is never delivered twice.
 */
export type PeerCall = <Question, Answer>(
  rpc: Rpc<Question, Answer>,
  nodeId: string,
  question: Question,
  timeoutMs: number,
) => Promise<Answer>;

/** Throws or rejects with a CairnError, which the other node gets; anything else ends the process. */
export type Handler<Question, Answer, From = string> = (
  question: Question,
  from: From,
  timeoutMs: number,
) => Promise<Answer>;

/** Bytes that the users of the question read and write themselves. */
export const BYTES: Codec<Uint8Array> = { encode: (bytes) => bytes, decode: (bytes) => bytes };
/** For questions without parameters. */
export const NOTHING: Codec<null> = { encode: () => new Uint8Array(0), decode: () => null };

/**
 * For rare questions, as JSON. `expected` names the value in errors. They do not show what was found,
 * as it may have secrets.
 */
export function jsonCodec<T extends object>(expected: string, isWhole: (value: T) => boolean = () => true): Codec<T> {
  return {
    encode: (value) => Buffer.from(JSON.stringify(value)),
    decode(bytes) {
      try {
        const value = JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8')) as T;
        if (typeof value === 'object' && value !== null && isWhole(value)) return value;
      } catch {
        // Reported below.
      }
      throw new CairnError('protocol_error', `expected ${expected}, found something else`);
    },
  };
}

/** A question as it travels. Its body is a view. */
export interface ReceivedCall {
  readonly rpc: number;
  readonly body: Uint8Array;
  readonly timeoutMs: number;
}

export interface WireAnswer {
  readonly body: Uint8Array;
  /** Of the enum AnswerStatus. */
  readonly status: number;
}

/** The questions that a node answers. `From` tells who asks. */
export class PeerRequests<From = string> {
  readonly #handlers = new Map<number, (question: ReceivedCall, from: From) => Promise<WireAnswer>>();

  serve<Question, Answer>(rpc: Rpc<Question, Answer>, handler: Handler<Question, Answer, From>): void {
    this.#handlers.set(rpc.number, async ({ body, timeoutMs }, from) => {
      try {
        const answer = await handler(rpc.question.decode(body), from, timeoutMs);
        return { body: rpc.answer.encode(answer), status: peerWire.AnswerStatus.ANSWERED };
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        return failed(error);
      }
    });
  }

  /** Rejects only with what must end the process. */
  answer(question: ReceivedCall, from: From): Promise<WireAnswer> {
    const handler = this.#handlers.get(question.rpc);
    if (handler !== undefined) return handler(question, from);
    const text = `this node does not know question ${question.rpc}`;
    return Promise.resolve(failed(new CairnError('not_implemented', text)));
  }
}

function failed(error: CairnError): WireAnswer {
  return { body: encodeError(error), status: peerWire.AnswerStatus.FAILED };
}
