import { CairnError } from '../../base/errors.ts';
import { MessageSplitter } from './framing.ts';

/** Base64 and the names of fields make a message larger in JSON than in protobuf. */
export const JSON_SIZE_FACTOR = 2;
const [QUOTE, BACKSLASH, OPEN_BRACE, CLOSE_BRACE] = [0x22, 0x5c, 0x7b, 0x7d];
const WHITE_SPACE: ReadonlySet<number> = new Set(Buffer.from(' \t\r\n'));

/** Splits a request body into JSON objects. It finds the end of each object, and leaves validation to the parser. */
export class JsonMessageSplitter extends MessageSplitter {
  /** The scan of an incomplete object continues here, so each byte is scanned once. */
  #scannedBytes = 0;
  #depth = 0;
  #isInString = false;

  override get announcedBytes(): number {
    return 0;
  }

  override next(maxProtobufBytes: number): Buffer | CairnError | null {
    const start = this.pending.findIndex((byte) => !WHITE_SPACE.has(byte));
    this.skip(start === -1 ? this.pendingBytes : start);
    const { pending } = this;
    if (pending.length === 0) return null;
    if (pending[0] !== OPEN_BRACE) return new CairnError('invalid_json', 'the request body is not a JSON object');
    const length = this.#objectLength(pending);
    const maxBytes = JSON_SIZE_FACTOR * maxProtobufBytes;
    if ((length ?? pending.length) > maxBytes) {
      return new CairnError('too_large', `a JSON object in the request exceeds the limit of ${maxBytes} bytes`);
    }
    if (length === null) return null;
    this.#scannedBytes = 0;
    this.skip(length);
    return pending.subarray(0, length);
  }

  /** Returns null if the object is incomplete. */
  #objectLength(bytes: Buffer): number | null {
    let position = this.#scannedBytes;
    while (position < bytes.length) {
      const byte = bytes[position++];
      if (byte === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) position += byte === BACKSLASH ? 1 : 0;
      else if (byte === OPEN_BRACE) this.#depth++;
      else if (byte === CLOSE_BRACE && --this.#depth === 0) return position;
    }
    this.#scannedBytes = position;
    return null;
  }
}
