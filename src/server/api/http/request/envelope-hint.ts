import { mediaTypeOf } from './content-type.js';

const SPACE = 0x20;
const OPEN_BRACE = 0x7b;
const FIRST_OF_BYTE_ORDER_MARK = 0xef;
/** A look at the first member costs the same for a value of any size. */
const HEAD_BYTES = 64;
const ENVELOPE_START = /^\s*\{\s*"(?:value|ttl)"\s*:/;
/** `fetch()` sends the first for a string, and people guess the second. */
const MISTAKEN_TYPE = /^text\/(?:plain|json)\s*(?:;|$)/i;

/** What to tell a client whose raw value was probably meant as {"value": ...}; null for others. */
export function envelopeHint(contentType: string, value: Uint8Array): string | null {
  const first = value.length === 0 ? 0 : value[0]!;
  if (first !== OPEN_BRACE && first > SPACE && first !== FIRST_OF_BYTE_ORDER_MARK) return null;
  if (!MISTAKEN_TYPE.test(contentType)) return null;
  const head = Buffer.from(value.buffer, value.byteOffset, Math.min(value.length, HEAD_BYTES)).toString('utf8');
  if (!ENVELOPE_START.test(head)) return null;
  return (
    `the whole body was stored as bytes that never expire, as its Content-Type is ${mediaTypeOf(contentType)}; ` +
    'send Content-Type: application/json to store its "value" with its "ttl"'
  );
}
