// Checks rule blocks-in-use-stay-intact. A real cache rarely reuses memory just when a stale view of it is read. So
// each reader gets a private copy of its block here, which is poisoned as soon as the rule allows. A reader that keeps
// a view for too long then returns garbage, and the checkers of its results report that.

import { copyBytes } from '../../src/base/bytes.ts';
import type { Extent } from '../../src/storage/engine/cache/block-arena.ts';
import { BlockCache, type WantedBlock } from '../../src/storage/engine/cache/block-cache.ts';
import type { BlockContents } from '../../src/storage/engine/cache/packed-block.ts';
import { Block, MAX_REUSED_BLOCK_BYTES, type ReadKind } from '../../src/storage/lsm/table/block.ts';
import { InvariantViolation } from './invariant-violation.ts';

const RULE = 'blocks-in-use-stay-intact';
const POISON = 0xd8;

type Report = (violation: InvariantViolation) => void;

export class CheckedBlockCache extends BlockCache {
  readonly #report: Report;

  constructor(capacityBytes: number, report: Report) {
    super(capacityBytes);
    this.#report = report;
  }

  override get(fileNumber: number, index: number, kind: ReadKind): Block | undefined {
    const block = super.get(fileNumber, index, kind);
    return block && this.#checked(block);
  }

  override add(wanted: WantedBlock, contents: BlockContents, filled?: Extent | null): Block {
    return this.#checked(super.add(wanted, contents, filled));
  }

  /** The block reader's thread may write into an extent at once. */
  override reserve(bytes: number, kind: ReadKind): Extent | null {
    const extent = super.reserve(bytes, kind);
    if (extent !== null) new Uint8Array(this.buffers[extent.bufferIndex]!, extent.start, extent.length).fill(POISON);
    return extent;
  }

  #checked(block: Block): Block {
    return block.bytes.length > MAX_REUSED_BLOCK_BYTES ? block : new CheckedBlock(block, this.#report);
  }
}

class CheckedBlock extends Block {
  readonly #original: Block;
  readonly #report: Report;
  #isPoisoned = false;

  constructor(original: Block, report: Report) {
    super(copyBytes(original.bytes), original.where);
    this.directory = original.directory;
    this.#original = original;
    this.#report = report;
    this.#poisonAfterThisStep();
  }

  override pin(): void {
    if (this.#isPoisoned) this.#report(new InvariantViolation(RULE, `${this.where} was pinned too late`));
    super.pin();
    this.#original.pin();
  }

  override unpin(): void {
    if (Buffer.compare(this.bytes, this.#original.bytes) !== 0) {
      this.#report(new InvariantViolation(RULE, `${this.where} was overwritten while it was pinned`));
    }
    super.unpin();
    this.#original.unpin();
    if (!this.isPinned) this.#poisonAfterThisStep();
  }

  #poisonAfterThisStep(): void {
    void Promise.resolve().then(() => {
      if (this.isPinned) return;
      this.#isPoisoned = true;
      this.bytes.fill(POISON);
    });
  }
}
