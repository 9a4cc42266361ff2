// Records what the native library decompresses. An isolated test imports this file first, because `lz4.ts` keeps the
// function that it finds when it is loaded.
import { requireNative } from '../../../src/base/native-module.ts';

const library = requireNative('lz4-napi') as { uncompressSync: (input: Uint8Array) => Buffer };
const { uncompressSync } = library;
let outputs: Buffer[] | null = null;

library.uncompressSync = (input) => {
  const output = uncompressSync(input);
  outputs?.push(output);
  return output;
};

/** Returns the results of the library's calls during `work`. */
export async function lz4OutputsOf(work: () => unknown): Promise<Buffer[]> {
  const found: Buffer[] = (outputs = []);
  try {
    await work();
    return found;
  } finally {
    outputs = null;
  }
}
