import { CairnError } from '../../base/errors.ts';
import { KvsWriter } from '../../encoding/codec/etcd-kvs-writer.ts';
import type { KeyValue, RangeRequest } from '../../encoding/codec/etcd-messages.ts';
import type { SharedBytes } from '../../ports/grpc.ts';
import type { MemoryBudget, MemoryShare, MemoryWait } from '../../ports/memory-budget.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import { copyKeyValue } from '../commands/etcd/layout.ts';
import { keyValueBytes, needsValues, Selection } from '../commands/etcd/selection.ts';

export const MAX_RANGE_RESPONSE_BYTES = 256 << 20;
/** A page in key order ends after this size, and reports `more`. Kubernetes asks for 10,000 objects of any size. */
export const MAX_ETCD_PAGE_BYTES = 64 << 20;
/** With the overdraft, one Range may take this many times the node's budget, and always enough for a page. */
const MAX_BUDGETS = 3;
const MIN_RANGE_MEMORY_BYTES = 1.5 * MAX_ETCD_PAGE_BYTES;
/** The objects of a key that waits to be sorted. */
const OBJECT_BYTES = 256;
/** Clients of etcd do not repeat a rejected Range, so a Range waits much longer than the request timeout. */
export const MAX_RESPONSE_WAIT_MS = 60_000;

export function maxRangeMemoryBytes(budgetBytes: number): number {
  return Math.max(MAX_BUDGETS * budgetBytes, MIN_RANGE_MEMORY_BYTES);
}

/** Selects and encodes the keys of one Range, within the node's memory budget (rule memory-is-budgeted). */
export class RangeOutput implements SharedBytes {
  readonly selection: Selection;
  chunks: readonly Uint8Array[] = [];
  readonly #request: RangeRequest;
  readonly #share: MemoryShare;
  readonly #maxMemoryBytes: number;
  readonly #reader: Pick<MemoryWait, 'user' | 'caller'>;
  readonly #writer = new KvsWriter((bytes) => this.#reserve(bytes));
  /** The size of the share that the last allocation has asked for. */
  #wantedBytes = 0;

  constructor(request: RangeRequest, memory: MemoryBudget, reader: Pick<MemoryWait, 'user' | 'caller'>) {
    this.selection = new Selection(request);
    this.#request = request;
    this.#share = memory.share('response');
    this.#maxMemoryBytes = maxRangeMemoryBytes(memory.maxBytes);
    this.#reader = reader;
  }

  /** Copies what the response needs. After false, the caller must call `waitForMemory` and offer the key again. */
  offer(found: KeyValue): boolean {
    const { selection } = this;
    const withValue = needsValues(this.#request);
    if (!selection.selects(found)) selection.pass(found);
    else if (selection.isInKeyOrder) {
      if (!this.#writer.write(found, withValue)) return false;
      selection.pass(found);
      if (this.#request.limit > 0 && this.#writer.encodedBytes >= MAX_ETCD_PAGE_BYTES) selection.endPage();
    } else {
      if (!this.#reserve(keyValueBytes(found) + OBJECT_BYTES)) return false;
      selection.add(copyKeyValue(found, withValue));
    }
    return true;
  }

  /** Rejects with `too_large` or `overloaded`. */
  async waitForMemory(): Promise<void> {
    if (this.#isTooLarge) {
      const problem = `the range exceeds ${Math.min(this.#maxMemoryBytes, MAX_RANGE_RESPONSE_BYTES)} bytes`;
      throw new CairnError('too_large', `${problem}; read it in pages, with a limit`);
    }
    const { user, caller } = this.#reader;
    await this.#share.grow(this.#wantedBytes, { user, caller, maxWaitMs: MAX_RESPONSE_WAIT_MS });
  }

  /** Encodes the selected keys of a Range that is not in key order. */
  async writeSorted(slice: TimeSlice): Promise<void> {
    for (const each of this.selection.takeSorted()) {
      while (!this.#writer.write(each, !this.#request.keysOnly)) await this.waitForMemory();
      if (slice.step()) await slice.turn();
    }
  }

  finish(): SharedBytes {
    this.chunks = this.#writer.finish();
    this.#share.resize(this.#writer.allocatedBytes);
    return this;
  }

  release(): void {
    this.#share.release();
  }

  #reserve(bytes: number): boolean {
    this.#wantedBytes = this.#unsortedBytes + this.#writer.allocatedBytes + bytes;
    return !this.#isTooLarge && this.#share.tryGrow(this.#wantedBytes);
  }

  get #unsortedBytes(): number {
    return this.selection.heldBytes + this.selection.heldCount * OBJECT_BYTES;
  }

  /** The unused parts of slabs do not count, so that every range within the stated limit fits. */
  get #isTooLarge(): boolean {
    const responseBytes = Math.max(this.#writer.encodedBytes, this.selection.heldBytes);
    const memoryBytes = this.#unsortedBytes + this.#writer.encodedBytes;
    return responseBytes > MAX_RANGE_RESPONSE_BYTES || memoryBytes > this.#maxMemoryBytes;
  }
}
