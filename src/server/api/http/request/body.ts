import { CairnError } from '../../../../base/errors.ts';
import { encodingOf } from '../../../../encoding/import/text-decoder.ts';
import { Exchange } from '../exchange.ts';
import type { AnswerTarget } from '../response/answer.ts';
import { listenForBody, stopsFlood } from './body-listener.ts';
import { CollectedBody } from './collected-body.ts';
import { requireJson } from './content-type.ts';

/**
 * Collects the body of a request and passes it to `use`. The bytes are valid only during that call.
 * An error that `use` throws becomes the answer. Must be called inside the route handler.
 *
 * The body is JSON, and loses its byte order mark, unless it `isRaw`.
 *
 * A body over `limitBytes` is answered with 413. A raw body with a Content-Encoding is answered with 415, because
 * whoever gets the bytes would not get the header.
 *
 * A body that arrives in one chunk is not copied. Others take room in the budget of all bodies, and
 * wait when there is none. A complete body also waits while the gate holds requests.
 */
export function readBody(exchange: Exchange, limitBytes: number, use: (body: Uint8Array) => void, isRaw = false): void {
  const { contentLength: declaredBytes, contentEncoding } = exchange.context.headers;
  if (declaredBytes > limitBytes) {
    exchange.fail(tooLarge(limitBytes, declaredBytes));
    return;
  }
  if (isRaw && contentEncoding !== '') {
    const remedy = 'send the bytes decoded, or omit the header and name their format, as in application/gzip';
    exchange.fail(unsupportedEncoding(contentEncoding, remedy));
    return;
  }
  let collected: CollectedBody | null = null;
  let received = 0;
  let chunks = 0;
  exchange.bodyState = 'reading';
  exchange.stage = 'waiting';
  listenForBody(exchange, (chunk, isLast) => {
    if (!exchange.isOpen) return exchange.onDiscardedChunk?.(chunk, isLast);
    if (isLast) {
      exchange.bodyState = 'complete';
      exchange.context.pipelining.pending(exchange.response);
    }
    const bytes = chunk instanceof Uint8Array ? chunk : new Uint8Array(chunk);
    const before = received;
    received += bytes.length;
    if (received > limitBytes) {
      (collected ?? exchange).fail(tooLarge(limitBytes, isLast ? received : -1));
      return;
    }
    if (isLast && before === 0 && !exchange.context.gate.isHolding) {
      run(exchange, use, bytes, contentEncoding, isRaw);
      return;
    }
    collected ??= new CollectedBody(exchange, declaredBytes, limitBytes, (body) =>
      run(exchange, use, body, contentEncoding, isRaw),
    );
    collected.add(bytes, isLast);
    if (!isLast && exchange.isOpen && stopsFlood(exchange, ++chunks)) exchange.abort();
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

function run(
  exchange: Exchange,
  use: (body: Uint8Array) => void,
  body: Uint8Array,
  contentEncoding: string,
  isRaw: boolean,
): void {
  exchange.stage = 'executing';
  exchange.details.bytes += body.length;
  try {
    // A client can hold the body back for days, and its token may be revoked meanwhile.
    const refusal = exchange.context.admission.refusal(exchange.identity, exchange);
    if (refusal !== null) throw refusal;
    use(isRaw || beginsAsUtf8(body) ? body : withoutMark(body));
  } catch (error) {
    const isCompressed = contentEncoding !== '' && error instanceof CairnError && error.code === 'invalid_json';
    exchange.fail(isCompressed ? unsupportedEncoding(contentEncoding, 'send uncompressed JSON') : error);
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
  const encoding = encodingOf(body);
  if (encoding?.name === 'UTF-8') return body.subarray(encoding.markBytes);
  const found = encoding?.name ?? 'UTF-16 or other data with zero bytes';
  throw new CairnError('invalid_json', `the body: expected JSON in UTF-8, found ${found}; save the file as UTF-8`);
}

function unsupportedEncoding(contentEncoding: string, remedy: string): CairnError {
  return new CairnError('unsupported_media_type', `Content-Encoding "${contentEncoding}" is not supported; ${remedy}`);
}

function tooLarge(limitBytes: number, found: number): CairnError {
  const what = found < 0 ? 'more' : String(found);
  return new CairnError('too_large', `the body: expected at most ${limitBytes} bytes, found ${what}`, {
    extra: { limitBytes },
  });
}
