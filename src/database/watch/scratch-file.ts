import { ENVELOPE_BYTES, FileCipher } from '../../encoding/codec/cipher.ts';
import { KEY_BYTES } from '../../encoding/codec/encryption-keys.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import { readExactly, writeFully } from '../../ports/file-io.ts';
import { randomHex, type Random } from '../../ports/random.ts';

/**
 * A temporary file of blocks. It is unlinked before the first write, so a crash leaves no data behind.
 * The blocks are encrypted with a key that is only in memory, which also detects damage.
 */
export class ScratchFile {
  bytes = 0;
  readonly #file: DiskFile;
  readonly #random: Random;
  readonly #cipher: FileCipher;

  private constructor(file: DiskFile, random: Random) {
    const secret = new Uint8Array(KEY_BYTES);
    random.fill(secret);
    this.#file = file;
    this.#random = random;
    this.#cipher = new FileCipher({ id: 1, secret }, '', 'scratch');
  }

  static async create(disk: Disk, directory: string, random: Random): Promise<ScratchFile> {
    const file = await disk.open(`${directory}/scratch-${randomHex(random, 8)}.tmp`, 'create');
    try {
      await disk.remove(file.path);
    } catch (error) {
      await file.close();
      throw error;
    }
    return new ScratchFile(file, random);
  }

  /** Returns the offset of each block, and then the end of the last block. */
  async append(blocks: readonly Uint8Array[]): Promise<number[]> {
    const start = this.bytes;
    const offsets = [start, ...blocks.map(({ length }) => (this.bytes += length + ENVELOPE_BYTES))];
    const stored = new Uint8Array(this.bytes - start);
    for (const [i, block] of blocks.entries())
      this.#cipher.encrypt(block, Buffer.from(`${offsets[i]}`), this.#random, stored, offsets[i]! - start);
    await writeFully(this.#file, stored, start);
    return offsets;
  }

  /** Reads the blocks between consecutive offsets. */
  async read(offsets: readonly number[]): Promise<Uint8Array[]> {
    const start = offsets[0]!;
    const stored = new Uint8Array(offsets.at(-1)! - start);
    await readExactly(this.#file, stored, start);
    return offsets.slice(0, -1).map((offset, i) => {
      const envelope = stored.subarray(offset - start, offsets[i + 1]! - start);
      return this.#cipher.decrypt(envelope, Buffer.from(`${offset}`), this.#file.path);
    });
  }

  close(): void {
    // Nobody needs the contents any more, so an error does not matter.
    this.#file.close().catch(() => {});
  }
}
