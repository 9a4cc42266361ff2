/** Why a file can't be imported. */
export class FileError extends Error {
  /** `line` counts from 1. Null: the file as a whole is wrong. */
  constructor(line: number | null, message: string) {
    super(line === null ? message : `Line ${line}: ${message}`);
  }
}

/**
 * The text ends here, because the next part has bytes that are none of its encoding. The reader
 * knows the line.
 */
export class EncodingError extends Error {
  /** Line ends between the end of the text and these bytes. */
  readonly lineEnds: number;

  constructor(message: string, lineEnds = 0) {
    super(message);
    this.lineEnds = lineEnds;
  }
}

/** Unpacked. The page sends all of it through one tab, so larger files are for `cairn import`. */
export const MAX_FILE_BYTES = 256 << 20;
const LINE_FEED = 0x0a;

/**
 * The text of a file in parts: unpacked if it is gzip, and without a byte order mark. It is UTF-8,
 * unless the mark says UTF-16. `onRead` gets the share of the file that is read, from 0 to 1.
 */
export async function* fileText(
  file: Blob,
  onRead: (share: number) => void,
  maxBytes = MAX_FILE_BYTES,
): AsyncGenerator<string> {
  let decoder: InstanceType<typeof TextDecoder> | null = null;
  let total = 0;
  for await (const bytes of unpacked(file, onRead)) {
    total += bytes.length;
    if (total > maxBytes) {
      const limit = `The console imports at most ${maxBytes >> 20} MiB, unpacked`;
      throw new FileError(null, `${limit}. “cairn import” reads files of any size.`);
    }
    decoder ??= new TextDecoder(encodingOf(bytes), { fatal: true });
    let text: string;
    try {
      text = decoder.decode(bytes, { stream: true });
    } catch {
      const lines = decoder.encoding === 'utf-8' ? linesBeforeError(bytes, total === bytes.length) : 0;
      throw new EncodingError('expected UTF-8, found other bytes. Save the file as UTF-8.', lines);
    }
    yield text;
  }
  try {
    decoder?.decode();
  } catch {
    throw new EncodingError('the file ends within a character: it was cut off.');
  }
}

function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8';
}

/** How many lines of `bytes` come before the first one that is not UTF-8. */
function linesBeforeError(bytes: Uint8Array, isFirst: boolean): number {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  // Later parts can begin within a character.
  let start = isFirst ? 0 : bytes.findIndex((byte) => byte >> 6 !== 0b10);
  let lines = 0;
  try {
    for (let end; (end = bytes.indexOf(LINE_FEED, start)) !== -1; start = end + 1) {
      decoder.decode(bytes.subarray(start, end));
      lines++;
    }
  } catch {
    // This is the line.
  }
  return lines;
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
