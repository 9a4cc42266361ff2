// The layout of a block in shared memory: its decoded bytes, padding to a multiple of 4 bytes, and its directory.

import { copyShared } from '../../../base/shared-copy.ts';
import type { Block } from '../../lsm/table/block.ts';

export type BlockContents = Readonly<Pick<Block, 'bytes' | 'directory'>>;

export function packedBytes({ bytes, directory }: BlockContents): number {
  return padded(bytes.length) + 4 * (directory?.length ?? 0);
}

export function packBlock({ bytes, directory }: BlockContents, buffer: SharedArrayBuffer, start: number): void {
  const target = unpackBlock(buffer, start, bytes.length, directory?.length ?? 0);
  copyShared(target.bytes, 0, bytes);
  if (directory !== null) target.directory!.set(directory);
}

/** Returns views. `directoryWords` is 0 for a block without a directory. */
export function unpackBlock(
  buffer: SharedArrayBuffer,
  start: number,
  length: number,
  directoryWords: number,
): BlockContents {
  return {
    bytes: new Uint8Array(buffer, start, length),
    directory: directoryWords === 0 ? null : new Int32Array(buffer, start + padded(length), directoryWords),
  };
}

function padded(length: number): number {
  return (length + 3) & ~3;
}
