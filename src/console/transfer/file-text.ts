import { ChunkDecoder } from '../../encoding/import/text-decoder.ts';

/** Why a file can't be imported. */
export class FileError extends Error {
  /** `line` counts from 1. Null: the file as a whole is wrong. */
  constructor(line: number | null, message: string) {
    super(line === null ? message : `Line ${line}: ${message}`);
  }
}

/** The limit after decompression. All data passes through one tab, so larger files need `cairn import`. */
export const MAX_FILE_BYTES = 256 << 20;

/**
 * Yields the text of a file as chunks of UTF-8, decompressed if the file is gzip.
 * `onRead` gets the fraction of the file that has been read, from 0 to 1.
 */
export async function* fileText(
  file: Blob,
  onRead: (share: number) => void,
  maxBytes = MAX_FILE_BYTES,
): AsyncGenerator<Uint8Array> {
  const decoder = new ChunkDecoder((line, reason) => new FileError(line, `${reason}. Save the file as UTF-8.`));
  let total = 0;
  for await (const bytes of unpacked(file, onRead)) {
    total += bytes.length;
    if (total > maxBytes) {
      const limit = `The console imports at most ${maxBytes >> 20} MiB, unpacked`;
      throw new FileError(null, `${limit}. “cairn import” reads files of any size.`);
    }
    yield* decoder.write(bytes);
  }
  yield* decoder.end();
}

/** Small, as gzip can make a part a thousand times as large. */
const PACKED_PART_BYTES = 16 << 10;
const PART_BYTES = 256 << 10;

async function* unpacked(file: Blob, onRead: (share: number) => void): AsyncGenerator<Uint8Array> {
  const [first, second] = new Uint8Array(await file.slice(0, 2).arrayBuffer());
  const isPacked = first === 0x1f && second === 0x8b;
  let position = 0;
  const parts = new ReadableStream({
    async pull(controller) {
      const part = file.slice(position, position + (isPacked ? PACKED_PART_BYTES : PART_BYTES));
      if (part.size === 0) return controller.close();
      controller.enqueue(new Uint8Array(await part.arrayBuffer()));
      position += part.size;
      onRead(position / file.size);
    },
  });
  const reader = (isPacked ? parts.pipeThrough(new DecompressionStream('gzip')) : parts).getReader();
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value as Uint8Array;
  } catch (error) {
    if (!isPacked) throw error;
    const several = 'If it is several gzip files in one, use “cairn import”.';
    throw new FileError(null, `The compressed file is cut off or damaged. ${several}`);
  } finally {
    reader.cancel().catch(() => {
      // The stream has failed, which is reported above.
    });
  }
}
