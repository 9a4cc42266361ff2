// The frames of the most frequent requests, which avoid the generated encoder.

import { requestFrameBytes, writeGetFrame, writePutFrame, type WriteName } from '../encoding/codec/client-hot-codec.ts';

export function encodeGet(id: number, key: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafe(requestFrameBytes(id, key.length, 0));
  writeGetFrame(frame, 0, id, key);
  return frame;
}

export function encodePlainPut(id: number, key: Uint8Array, value: Uint8Array, name: WriteName | null): Uint8Array {
  const frame = Buffer.allocUnsafe(requestFrameBytes(id, key.length, value.length, name));
  writePutFrame(frame, 0, id, key, value, name);
  return frame;
}
