import { randomUUID } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { messageOf } from '../../exit-code.ts';

const BLOCK_BYTES = 256 << 10;

/**
 * A list of any length in bounded memory, for a command that must see all of its input before it
 * acts on the first item. A short list stays in memory. A long one goes to a temporary file, which
 * has no name from the start: no other user can open it, and it is gone however the process ends.
 * Items are plain data, buffers and dates.
 */
export class Spool<Item> {
  #file: FileHandle | null = null;
  /** The length of each block in the file. */
  readonly #lengths: number[] = [];
  #last: Item[] = [];
  #lastBytes = 0;

  /** `bytes`: about what the item takes in memory. One call at a time. */
  async add(item: Item, bytes: number): Promise<void> {
    this.#last.push(item);
    this.#lastBytes += bytes;
    if (this.#lastBytes < BLOCK_BYTES) return;
    const block = serialize(this.#last);
    try {
      this.#file ??= await openNameless();
      await this.#file.writeFile(block);
    } catch (error) {
      throwTemporaryFileError(error);
    }
    this.#lengths.push(block.length);
    this.#last = [];
    this.#lastBytes = 0;
  }

  /** All items in their order, as often as it is called. */
  async *items(): AsyncGenerator<Item, void, undefined> {
    for await (const page of this.pages()) yield* page;
  }

  /** Like `items`, but yields the items of a block together. */
  async *pages(): AsyncGenerator<readonly Item[], void, undefined> {
    let position = 0;
    for (const length of this.#lengths) {
      const { buffer, bytesRead } = await this.#file!.read(Buffer.allocUnsafe(length), 0, length, position);
      if (bytesRead !== length)
        throw new Error(`a temporary file is truncated: only ${bytesRead} of ${length} bytes could be read`);
      position += length;
      yield deserialize(buffer) as Item[];
    }
    yield this.#last;
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }
}

async function openNameless(): Promise<FileHandle> {
  const name = path.join(tmpdir(), `cairn-${randomUUID()}`);
  const file = await open(name, 'wx+', 0o600);
  await unlink(name);
  return file;
}

export function throwTemporaryFileError(cause: unknown): never {
  const message =
    `could not write a temporary file in ${tmpdir()}: ${messageOf(cause)}; ` + 'set TMPDIR to use another folder';
  throw new Error(message, { cause });
}
