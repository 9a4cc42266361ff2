// An item has its key twice: as text, and as the exact bytes. Applications send items as JSON and log them, where the
// bytes would appear one by one. `keyBytes` has to stay enumerable, because programs copy items with `...`. So an item
// gets two hidden methods that leave the member out. They are not on a prototype, so the item remains a plain object.

import { isUtf8 } from 'node:buffer';

interface Keyed {
  readonly key: string;
  readonly keyBytes: Uint8Array;
}

const INSPECT = Symbol.for('nodejs.util.inspect.custom');
const PRINTER: PropertyDescriptor = { value: printed, writable: true, configurable: true };

/** Makes `JSON.stringify` and `console.log` omit the `keyBytes` of this result. */
export function keyedResult<T extends Keyed>(result: T): T {
  Object.defineProperty(result, 'toJSON', PRINTER);
  return Object.defineProperty(result, INSPECT, PRINTER);
}

/** If the key is not valid UTF-8, its text is ambiguous. It then gets `keyBase64`, the member that the HTTP API uses. */
function printed(this: Partial<Keyed>): object {
  const { keyBytes, ...rest } = this;
  // The application may have deleted or replaced the member.
  if (!ArrayBuffer.isView(keyBytes)) return { ...this };
  return isUtf8(keyBytes) ? rest : { ...rest, keyBase64: Buffer.from(keyBytes).toString('base64') };
}
