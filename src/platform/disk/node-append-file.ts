import { constants, open, type FileHandle } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import type { AppendFile } from '../../ports/append-file.ts';

const LINE_END = 0x0a;
/**
 * The path may name a pipe or a terminal. A write that waited for its reader would take a thread
 * from the pool that reads tables, and the process could not exit.
 */
const FLAGS = constants.O_RDWR | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK;
const LONGEST_PAUSE_MS = 100;

/** A new file is readable only by its owner. */
export class NodeAppendFile implements AppendFile {
  readonly #path: string;
  #file: FileHandle;

  private constructor(path: string, file: FileHandle) {
    this.#path = path;
    this.#file = file;
  }

  /** Rejects with the system's error. */
  static async open(path: string): Promise<NodeAppendFile> {
    return new NodeAppendFile(path, await openAtLineStart(path));
  }

  async write(source: Uint8Array): Promise<number> {
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      try {
        return (await this.#file.write(source)).bytesWritten;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
      }
      await setTimeout(pauseMs);
    }
  }

  async reopen(): Promise<void> {
    const before = this.#file;
    this.#file = await openAtLineStart(this.#path);
    await before.close();
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

/** A process that was killed may have left half a line. */
async function openAtLineStart(path: string): Promise<FileHandle> {
  const file = await open(path, FLAGS, 0o600);
  try {
    const { size } = await file.stat();
    const last = Buffer.from([LINE_END]);
    if (size > 0) await file.read(last, 0, 1, size - 1);
    if (last[0] !== LINE_END) await file.write('\n');
    return file;
  } catch (error) {
    await file.close();
    throw error;
  }
}
