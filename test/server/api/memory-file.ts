import type { AppendFile } from '../../../src/ports/append-file.ts';

/** Files that grow in memory. `reopen` begins a new one. */
export class MemoryFile implements AppendFile {
  readonly texts = [''];
  /** How many bytes the disk still takes. */
  room = Infinity;
  isClosed = false;

  write(source: Uint8Array): Promise<number> {
    if (this.room === 0) return Promise.reject(new Error('ENOSPC'));
    const taken = Buffer.from(source.subarray(0, this.room));
    this.room -= taken.length;
    this.texts[this.texts.length - 1] += taken.toString('latin1');
    return Promise.resolve(taken.length);
  }

  reopen(): Promise<void> {
    this.texts.push('');
    return Promise.resolve();
  }

  close(): Promise<void> {
    this.isClosed = true;
    return Promise.resolve();
  }

  /** The lines of all files. */
  get lines(): Record<string, unknown>[] {
    const lines = this.texts.join('').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  }
}
