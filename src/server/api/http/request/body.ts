import { CairnError } from '../../../../base/errors.js';
import { encodingOf } from '../../../../encoding/import/text-encoding.js';
import type { BodyBudget } from '../../body-budget.js';
import { Exchange } from '../exchange.js';
import type { AnswerTarget } from '../response/answer.js';
import { requireJson } from './content-type.js';

/**
 * Collects the body of a request and passes it to `use`. The bytes are valid only during that call.
 * An error that `use` throws becomes the answer. Must be called inside the route handler.
 *
 * The body is JSON, and loses its byte order mark, unless it `isRaw`.
 *
 * A body over `limitBytes` is answered with 413.
 *
 * A body that arrives in one chunk is not copied. Others take room in the budget of all bodies, and
 * are answered with 503 when there is none.
 */
export function readBody(exchange: Exchange, limitBytes: number, use: (body: Uint8Array) => void, isRaw = false): void {
  const { contentLength: declaredBytes, contentEncoding } = exchange.context.headers;
  if (declaredBytes > limitBytes) {
    exchange.fail(tooLarge(limitBytes, declaredBytes));
    return;
  }
  let collected: CollectedBody | null = null;
  let received = 0;
  exchange.bodyState = 'reading';
  exchange.response.onData((chunk, isLast) => {
    if (!exchange.isOpen) return exchange.onDiscardedChunk?.(chunk, isLast);
    if (isLast) exchange.bodyState = 'complete';
    const before = received;
    received += chunk.byteLength;
    if (received > limitBytes) {
      collected?.giveBack();
      exchange.fail(tooLarge(limitBytes, isLast ? received : -1));
      return;
    }
    if (isLast && before === 0) {
      run(exchange, use, new Uint8Array(chunk), contentEncoding, isRaw);
      return;
    }
    if (collected === null) {
      const body = new CollectedBody(exchange.context.bodies, declaredBytes < 0 ? limitBytes : declaredBytes);
      exchange.onAborted = () => body.giveBack();
      collected = body;
    }
    const refusal = collected.add(new Uint8Array(chunk));
    if (refusal !== null) exchange.fail(refusal);
    else if (isLast) run(exchange, use, collected.bytes, contentEncoding, isRaw);
    if (refusal !== null || isLast) collected.giveBack();
  });
}

/** Passes the body of a request to `use`. An error that `use` throws becomes the answer. */
export function receiveJson(
  target: AnswerTarget,
  use: (exchange: Exchange, body: Uint8Array) => void,
  limitBytes = target.context.limits.maxBodyBytes,
): void {
  const exchange = new Exchange(target);
  const { headers } = target.context;
  try {
    requireJson(headers.contentType);
    readBody(exchange, limitBytes, (body) => use(exchange, body));
  } catch (error) {
    exchange.fail(error);
  }
}

const NO_BYTES = new Uint8Array(0);

/** A body that arrives in several chunks. */
class CollectedBody {
  readonly #budget: BodyBudget;
  readonly #maxBytes: number;
  #buffer = NO_BYTES;
  #length = 0;

  /** `maxBytes` is the declared length of the body, or the limit. */
  constructor(budget: BodyBudget, maxBytes: number) {
    this.#budget = budget;
    this.#maxBytes = maxBytes;
  }

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Returns an error when there is no room for the chunk, else null. */
  add(chunk: Uint8Array): CairnError | null {
    const length = this.#length + chunk.length;
    if (length > this.#buffer.length) {
      const size = Math.max(length, Math.min(this.#maxBytes, length * 2));
      const refusal = this.#budget.grow(this.#buffer.length, size);
      if (refusal !== null) return refusal;
      const grown = new Uint8Array(size);
      grown.set(this.bytes);
      this.#buffer = grown;
    }
    this.#buffer.set(chunk, this.#length);
    this.#length = length;
    return null;
  }

  /** Call this however the request ends. A second call has no effect. */
  giveBack(): void {
    this.#budget.giveBack(this.#buffer.length);
    this.#buffer = NO_BYTES;
    this.#length = 0;
  }
}

function run(
  exchange: Exchange,
  use: (body: Uint8Array) => void,
  body: Uint8Array,
  contentEncoding: string,
  isRaw: boolean,
): void {
  try {
    // A client can hold the body back for days, and its token may be revoked meanwhile.
    const refusal = exchange.context.admission.refusal(exchange.identity, exchange);
    if (refusal !== null) throw refusal;
    use(isRaw || beginsAsUtf8(body) ? body : withoutMark(body));
  } catch (error) {
    const isCompressed = contentEncoding !== '' && error instanceof CairnError && error.code === 'invalid_json';
    exchange.fail(isCompressed ? compressed(contentEncoding) : error);
  }
}

/** Every JSON body passes here, so two bytes decide. */
function beginsAsUtf8(body: Uint8Array): boolean {
  return body.length < 2 || (body[0]! > 0 && body[0]! < 0x80 && body[1] !== 0);
}

/**
 * JSON between systems is UTF-8, and a reader may skip a byte order mark (RFC 8259, section 8.1).
 */
function withoutMark(body: Uint8Array): Uint8Array {
  const { encoding, markBytes } = encodingOf(body);
  if (encoding === 'UTF-8') return body.subarray(markBytes);
  const message = `the body: expected JSON in UTF-8, found ${encoding}; save the file as UTF-8`;
  throw new CairnError('invalid_json', message);
}

function compressed(contentEncoding: string): CairnError {
  const message = `Content-Encoding "${contentEncoding}" is not supported; send uncompressed JSON`;
  return new CairnError('unsupported_media_type', message);
}

function tooLarge(limitBytes: number, found: number): CairnError {
  const what = found < 0 ? 'more' : String(found);
  return new CairnError('too_large', `the body: expected at most ${limitBytes} bytes, found ${what}`, {
    extra: { limitBytes },
  });
}
