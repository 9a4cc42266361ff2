// If each index needed its own pass over the tables, the time to catch up would grow with the square
// of the backlog. So a pass that outgrows the memory becomes an external sort: it spills its sorted
// runs to a scratch file, and each later index takes the next revisions of every run from there.

import { readUint32, readUint53, writeUint32, writeUint53 } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import { firstAbove, RevisionMerge } from './revision-merge.ts';
import type { ScratchFile } from './scratch-file.ts';
import type { VersionRun, VersionIndex } from './version-index.ts';

/** With larger blocks, each index reads more versions that it does not need. Each block costs 16 bytes of memory. */
const BLOCK_BYTES = 8 << 10;
/** In a block, each version follows its revision (u64) and its length (u32). */
const HEAD_BYTES = 12;

interface SpilledRun {
  readonly partition: number;
  readonly firstRevision: Revision;
  /** The last revision of each block. */
  readonly lastRevisions: Float64Array;
  readonly offsets: readonly number[];
}

export class VersionSpill {
  readonly file: ScratchFile;
  readonly #runs: SpilledRun[] = [];

  constructor(file: ScratchFile) {
    this.file = file;
  }

  async add({ partition, revisions, starts, bytes }: VersionRun): Promise<void> {
    const encoded = new Uint8Array(bytes.length + HEAD_BYTES * revisions.length);
    const blocks: Uint8Array[] = [];
    const lastRevisions: Revision[] = [];
    for (let i = 0, at = 0, blockStart = 0; i < revisions.length; i++) {
      const version = bytes.subarray(starts[i], starts[i + 1]);
      writeUint53(encoded, at, revisions[i]!);
      writeUint32(encoded, at + 8, version.length);
      encoded.set(version, at + HEAD_BYTES);
      at += HEAD_BYTES + version.length;
      if (at - blockStart < BLOCK_BYTES && at < encoded.length) continue;
      blocks.push(encoded.subarray(blockStart, at));
      lastRevisions.push(revisions[i]!);
      blockStart = at;
    }
    const offsets = await this.file.append(blocks);
    this.#runs.push({
      partition,
      firstRevision: revisions[0]!,
      lastRevisions: Float64Array.from(lastRevisions),
      offsets,
    });
  }

  /** Fills an empty index with about `maxBytes` of the oldest versions of its scope. `onGrown` may halve the index. */
  async fill(index: VersionIndex, maxBytes: number, onGrown: () => void): Promise<void> {
    const { after, replicas } = index.scope;
    const runs = this.#runs.filter((run) => replicas.has(run.partition) && run.lastRevisions.at(-1)! > after);
    index.to = Math.min(index.to, revisionAfterBytes(runs, after, maxBytes));
    for (const [i, { partition, firstRevision, lastRevisions, offsets }] of runs.entries()) {
      if (firstRevision <= index.to) {
        const wanted = offsets.slice(firstAbove(lastRevisions, after), firstAbove(lastRevisions, index.to) + 2);
        for (const block of await this.file.read(wanted)) addBlock(index, partition, block);
      }
      if (runs[i + 1]?.partition !== partition) index.endRun(partition);
      onGrown();
    }
  }
}

/** Returns the revision at which the blocks after `after` add up to `maxBytes`. */
function revisionAfterBytes(runs: readonly SpilledRun[], after: Revision, maxBytes: number): Revision {
  const lists = runs.map(({ lastRevisions }) => lastRevisions);
  const merge = new RevisionMerge(lists, after);
  for (let bytes = 0; bytes < maxBytes && merge.revision < Infinity; merge.next()) {
    const { offsets } = runs[merge.list]!;
    bytes += offsets[merge.index + 1]! - offsets[merge.index]!;
  }
  return merge.revision;
}

function addBlock(index: VersionIndex, partition: number, block: Uint8Array): void {
  for (let at = 0; at < block.length;) {
    const revision = readUint53(block, at);
    const length = readUint32(block, at + 8);
    const isWanted = revision > index.scope.after && revision <= index.to;
    if (isWanted && index.addEncoded(revision, block, at + HEAD_BYTES, length)) index.endRun(partition);
    at += HEAD_BYTES + length;
  }
}
