import { BACKSLASH, QUOTE } from '../../../../encoding/codec/json-scan.ts';
import { copyBytes } from '../../../../base/bytes.ts';
import { CairnError } from '../../../../base/errors.ts';
import { hashKey, type Key } from '../../../../database/commands/key.ts';
import { MAX_USER_KEY_BYTES } from '../../../../storage/lsm/row-key.ts';

export const KEY_PATH = '/api/v1/kv/{key}';
/** Where the key begins in a path. */
export const KEY_OFFSET = KEY_PATH.indexOf('{');

const PERCENT = 0x25;
/** V8 keeps a typed array of this size on its heap, which costs far less than the buffer that TextEncoder allocates. */
const MAX_HEAP_ARRAY_BYTES = 64;
const UTF8 = new TextEncoder();
const REPLACEMENT_CHARACTER = '\ufffd';

/**
 * Decodes the key at the end of a path into scratch bytes. uWebSockets replaces raw bytes that are
 * not UTF-8 by U+FFFD, so a raw U+FFFD is refused. The encoded form `%EF%BF%BD` is accepted.
 */
export class KeyDecoder {
  /** The key is `bytes[0 .. length)`, until the next `decode`. */
  readonly bytes = new Uint8Array(MAX_USER_KEY_BYTES);
  length = 0;
  /** True when the key needs no escapes: its JSON text is the key between double quotes. */
  isPlain = false;
  #path = '';
  #from = 0;
  #decoded = '';

  /** Throws `invalid_key`. */
  decode(path: string, from: number): void {
    const count = path.length - from;
    if (count === 0) throw new CairnError('invalid_key', 'the key: expected 1 to 4096 bytes, found 0');
    this.#path = path;
    this.#from = from;
    this.isPlain = true;
    if (count <= MAX_USER_KEY_BYTES) {
      const bytes = this.bytes;
      let i = 0;
      for (; i < count; i++) {
        const code = path.charCodeAt(from + i);
        if (code <= 0x20 || code >= 0x7f || code === PERCENT || code === QUOTE || code === BACKSLASH) break;
        bytes[i] = code;
      }
      if (i === count) {
        this.length = count;
        return;
      }
    }
    this.isPlain = false;
    this.#decodeAny(path.slice(from));
  }

  /** The key as text. The caller may keep it. */
  text(): string {
    return this.isPlain ? this.#path.slice(this.#from) : this.#decoded;
  }

  /** The key as JSON text, with quotes. */
  jsonText(): string {
    return this.isPlain ? `"${this.#path.slice(this.#from)}"` : JSON.stringify(this.#decoded);
  }

  /** The key with its hash and partition, as a copy that the caller may keep. */
  hashed(partitionCount: number): Key {
    return hashKey(copyBytes(this.bytes, 0, this.length), partitionCount);
  }

  #decodeAny(encoded: string): void {
    this.#decoded = decodePercent(encoded, 'the key', 'invalid_key');
    this.length = checkedKeyLength(this.#decoded, 'the key');
    UTF8.encodeInto(this.#decoded, this.bytes);
  }
}

/** Returns a plain Uint8Array, never a Buffer: `slice` of a Buffer does not copy. */
export function keyBytes(text: string): Uint8Array {
  if (text.length > MAX_HEAP_ARRAY_BYTES) return UTF8.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return UTF8.encode(text);
    bytes[i] = code;
  }
  return bytes;
}

/** Decodes percent-encoded UTF-8. `what` names the text in the error. */
export function decodePercent(encoded: string, what: string, code: 'invalid_key' | 'invalid_request'): string {
  if (encoded.includes(REPLACEMENT_CHARACTER)) {
    throw new CairnError(code, `${what}: expected UTF-8, found other bytes; percent-encode them`);
  }
  if (!encoded.includes('%')) return encoded;
  try {
    return decodeURIComponent(encoded);
  } catch {
    throw new CairnError(code, `${what}: expected percent-encoded UTF-8, found ${JSON.stringify(clip(encoded))}`);
  }
}

/** The key's length in bytes. Throws `invalid_key` unless it is 1 to 4,096 bytes of valid UTF-8. */
export function checkedKeyLength(text: string, what: string): number {
  const length = Buffer.byteLength(text);
  if (length === 0) throw new CairnError('invalid_key', `${what}: expected 1 to ${MAX_USER_KEY_BYTES} bytes, found 0`);
  if (length > MAX_USER_KEY_BYTES) {
    throw new CairnError('invalid_key', `${what}: expected at most ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
  }
  if (/\p{Surrogate}/u.test(text)) {
    throw new CairnError('invalid_key', `${what}: expected Unicode text, found half of a surrogate pair`);
  }
  return length;
}

/** Shortens what a client has sent, for a message. */
export function clip(text: string, maxLength = 60): string {
  return text.length <= maxLength ? text : `${text.slice(0, maxLength)}...`;
}
