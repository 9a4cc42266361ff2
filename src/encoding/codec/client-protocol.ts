import protobuf from 'protobufjs/minimal.js';
import { CairnError, type ErrorCode, type ErrorExtra } from '../../base/errors.ts';
import { parseJsonText } from '../../base/parse-json.ts';
import { encodeFrame } from './encode-frame.ts';
import { cairn } from './generated/client.js';

/** Names and limits of the client protocol (proto/README.md). */
export const PROTOCOL_MAGIC = 0x4e52_4943;
export const PROTOCOL_MAJOR = 1;
export const PROTOCOL_MINOR = 19;
export const DEFAULT_MAX_FRAME_BYTES = 17 << 20;
const WATCH_PART_BYTES = 4 << 20;
/** A batch of 10,000 operations with conditions has up to 120,000 fields. */
const MAX_REQUEST_FIELDS = 130_000;

/**
 * The largest part of a watch. A part may end with an event that has two values of the largest
 * size: the new one and the one before. All other frames keep to the limit in the hello.
 */
export function maxWatchFrameBytes(maxFrameBytes: number, maxValueBytes: number): number {
  return Math.max(maxFrameBytes, 2 * maxValueBytes + WATCH_PART_BYTES);
}

/** The largest frame before the hello is accepted. */
export const MAX_HELLO_BYTES = 64 << 10;
/** Answers that concern the whole connection carry this id; requests never do. */
export const CONNECTION_ID = 0;
export const MAX_REQUEST_ID = 0xffff_ffff;

export const wire: typeof cairn.client.v1 = cairn.client.v1;
export type RequestFields = cairn.client.v1.Request.$Properties;
export type ResponseFields = cairn.client.v1.Response.$Properties;
export type Request = cairn.client.v1.Request;
export type Response = cairn.client.v1.Response;
export type ErrorFields = cairn.client.v1.Error.$Properties;

/**
 * Reads 64-bit fields as numbers and refuses those above 2^53 - 1. The base class would return
 * objects when the library `long` is installed. Unknown fields are dropped.
 */
class Uint53Reader extends protobuf.Reader {
  constructor(bytes: Uint8Array) {
    super(bytes);
    this.discardUnknown = true;
  }

  override fixed64(): never {
    // The base class declares Long; the generated code (--force-number) expects a number.
    return this.#uint53() as never;
  }

  override fixed64s(values: never[] = []): never[] {
    const end = this.uint32() + this.pos;
    if (end > this.len)
      throw new RangeError(
        `malformed message: a list of integers ends at byte ${end}, beyond the end of the message at byte ${this.len}`,
      );
    while (this.pos < end) values.push(this.fixed64());
    if (this.pos !== end) throw new RangeError('malformed message: a list of 8-byte integers is truncated');
    return values;
  }

  #uint53(): number {
    const low = this.fixed32();
    const high = this.fixed32();
    if (high >= 0x20_0000)
      throw new RangeError(
        `a number in the message is too large: expected an integer below 2^53, found ${high} * 2^32 + ${low}`,
      );
    return high * 0x1_0000_0000 + low;
  }
}

/** Limits the fields of a request. Each costs time and memory before the request can be checked. */
class RequestReader extends Uint53Reader {
  #fields = 0;
  readonly #buffer = this.buf.buffer;
  readonly #offset = this.buf.byteOffset;

  /** A new view of a known buffer costs less than `subarray`. */
  override raw(start: number, end: number): Uint8Array {
    return new Uint8Array(this.#buffer, this.#offset + start, end - start);
  }

  override tag(): number {
    if (++this.#fields > MAX_REQUEST_FIELDS)
      throw new RangeError(`the request has more than ${MAX_REQUEST_FIELDS} fields`);
    return super.tag();
  }
}

/** Throws `protocol_error` for bytes that are no such message. */
export function decode<T>(
  type: { decode(reader: protobuf.Reader): T },
  bytes: Uint8Array,
  start: number,
  end: number,
  Reader: new (bytes: Uint8Array) => protobuf.Reader = Uint53Reader,
): T {
  try {
    const reader = new Reader(bytes);
    reader.pos = start;
    reader.len = end;
    return type.decode(reader);
  } catch (error) {
    throw new CairnError('protocol_error', `the frame is not a valid protobuf message: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

/** Throws `protocol_error`. Byte fields are views of `bytes`. */
export function decodeRequest(bytes: Uint8Array, start: number, end: number): Request {
  return decode(wire.Request, bytes, start, end, RequestReader);
}

/** Throws `protocol_error`. Byte fields are views of `bytes`. */
export function decodeResponse(bytes: Uint8Array, start: number, end: number): Response {
  return decode(wire.Response, bytes, start, end);
}

/** A transaction on its way between nodes. Throws `protocol_error`. Byte fields are views. */
export function decodeTxnFields(bytes: Uint8Array): cairn.client.v1.Txn {
  return decode(wire.Txn, bytes, 0, bytes.length);
}

/** A whole frame with its length in front. */
export function encodeRequestFrame(request: RequestFields): Uint8Array {
  return encodeFrame(wire.Request, request);
}

/** A whole frame with its length in front. */
export function encodeResponseFrame(response: ResponseFields): Uint8Array {
  return encodeFrame(wire.Response, response);
}

export function errorToWire(error: CairnError): ErrorFields {
  const extra = Object.entries(error.extra ?? {}).map(([name, value]) =>
    typeof value === 'number'
      ? { name, number: value }
      : typeof value === 'boolean'
        ? { name, flag: value }
        : typeof value === 'string'
          ? { name, text: value }
          : { name, json: JSON.stringify(value) },
  );
  return { code: error.code, message: error.message, extra };
}

/** Keeps codes that this version does not know: a newer server may send them. */
export function errorFromWire(fields: ErrorFields): CairnError {
  const extra: Record<string, ErrorExtra[string]> = {};
  for (const { name, text, number, flag, json } of fields.extra ?? []) {
    const value = text ?? number ?? flag ?? structureOf(json);
    if (name && value !== undefined && value !== null) extra[name] = value;
  }
  return new CairnError((fields.code || 'internal') as ErrorCode, fields.message ?? '', { extra });
}

function structureOf(json: string | null | undefined): ErrorExtra[string] | undefined {
  if (!json) return undefined;
  try {
    return parseJsonText(json) as ErrorExtra[string];
  } catch {
    // Ignore malformed details, so that the error's code and message still reach the caller.
    return undefined;
  }
}

/** An error between nodes. */
export function encodeError(error: CairnError): Uint8Array {
  return wire.Error.encode(errorToWire(error)).finish();
}

export function decodeError(bytes: Uint8Array): CairnError {
  return errorFromWire(decode(wire.Error, bytes, 0, bytes.length));
}
