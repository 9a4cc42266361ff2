import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import {
  changesName,
  earlierName,
  MARKER,
  partName,
  settingsName,
  completeName,
} from '../../../src/streams/backup/format/names.ts';
import { GzipCompressor } from '../../../src/platform/backup/compressor.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { MemoryTarget } from '../../../sim/ports/memory-target.ts';

/** A backup in memory, with functions that write its files by hand. */
export class MemoryBackup extends MemoryTarget {
  /** The names that were read, in their order. */
  readonly reads: string[] = [];

  constructor() {
    super();
    this.#json(MARKER, { version: 1, clusterId: 'c1', id: 'b1' });
  }

  override read(name: string): Promise<Uint8Array | null> {
    this.reads.push(name);
    return super.read(name);
  }

  /** Each part is a list of lines. */
  base(revision: number, ...parts: readonly (readonly string[])[]): this {
    const revisions = { begun: revision, revision };
    parts.forEach((lines, i) => this.lines(partName(revisions, i + 1), lines));
    const count = parts.reduce((sum, { length }) => sum + length, 0);
    return this.#json(completeName(revisions), { revision, parts: parts.length, count });
  }

  /** The first part was read at `begun` and the second one at `revision`. */
  interrupted(begun: number, revision: number, first: readonly string[], second: readonly string[]): this {
    const [before, after] = [
      { begun, revision: begun },
      { begun, revision },
    ];
    this.lines(partName(before, 1), first).lines(partName(after, 2), second);
    this.#json(earlierName(after), { parts: [partName(before, 1)] });
    return this.#json(completeName(after), { revision, parts: 2, count: second.length });
  }

  changes(from: number, to: number, ...lines: readonly string[]): this {
    return this.lines(changesName(from, to), lines);
  }

  settings(revision: number, settings: object): this {
    return this.#json(settingsName(revision), settings);
  }

  lines(name: string, lines: readonly string[]): this {
    this.files.set(name, gzipSync(lines.map((line) => `${line}\n`).join('')));
    return this;
  }

  #json(name: string, value: object): this {
    this.files.set(name, Buffer.from(JSON.stringify(value)));
    return this;
  }
}

export const compressor = new GzipCompressor();

/** `{"key":"a","value":1,"revision":7}`. */
export function put(key: string, value: string, revision: number): string {
  return `{"key":"${key}","value":${value},"revision":${revision}}`;
}

export function deletion(key: string, revision: number): string {
  return `{"delete":"${key}","revision":${revision}}`;
}

/** Writes the files of a backup to a folder, which is gone when the test ends. */
export function folderOf(t: TestContext, { files }: MemoryBackup): string {
  const folder = temporaryDirectory(t);
  for (const [name, bytes] of files) {
    const file = path.join(folder, name);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, bytes);
  }
  return folder;
}
