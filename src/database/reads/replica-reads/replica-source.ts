import { bugPlanted } from '../../../base/mutations.ts';
import { PartItems } from '../../../encoding/codec/part-items.ts';
import type { PartPage, PartRange, PartResponse } from '../../../encoding/codec/part-protocol.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import { scanReplicas } from '../pool/pooled-scan.ts';
import type { TakeItem } from '../scan.ts';
import { rangeAfter } from '../user-keys.ts';
import { lastKeyOf, type EncodedSource, type TakePage } from './encoded-pages.ts';
import { MergedSource } from './merged-source.ts';
import type { PartitionsByNode } from './replica-cover.ts';
import { indexesOf, type Failures, type ReplicaTimestamp, type ReplicaReads } from './replica-reads.ts';

/** Items from one node. */
interface NodeSource extends EncodedSource {
  /** What is left to read, also after an error. */
  readonly rest: PartRange;
}

/**
 * A range in some partitions, read from the nodes that have them. If a node fails, another one goes
 * on behind the last key, at the same read timestamp. So the result does not depend on the nodes.
 */
export class ReplicaSource implements EncodedSource {
  done = false;
  readonly #reads: ReplicaReads;
  #timestamp: ReplicaTimestamp;
  readonly #partitions: readonly number[];
  readonly #failures: Failures;
  /** Only a source that has all keys may give them as lines: lines can't be merged. */
  readonly #isLines: boolean;
  /** What was left to read when `#source` was chosen. */
  #range: PartRange;
  /** The node of `#source`, if that is one node. */
  #nodeId = '';
  /** Null until a node is chosen. */
  #source: NodeSource | MergedSource | null = null;
  #isClosed = false;

  constructor(
    reads: ReplicaReads,
    timestamp: ReplicaTimestamp,
    partitions: readonly number[],
    range: PartRange,
    isLines = false,
    failures: Failures = new Map(),
  ) {
    this.#reads = reads;
    this.#timestamp = timestamp;
    this.#partitions = partitions;
    this.#range = range;
    this.#isLines = isLines;
    this.#failures = failures;
  }

  /** Replaces the first `read`. Merged items are views of pages that never change, so the caller may keep the items. */
  async readFirst(limit: number, maxBytes: number): Promise<ItemView[]> {
    const reads = this.#reads;
    const byNode = await reads.chooseNodes(this.#timestamp, this.#partitions, this.#failures, reads.deadlineMs());
    const items: ItemView[] = [];
    this.#source = this.#merge(byNode);
    await this.read(limit, maxBytes, (item) => items.push(copyOfView(item)));
    return items;
  }

  async read(limit: number, maxBytes: number, take: TakeItem, takePage?: TakePage): Promise<void> {
    const deadlineMs = this.#reads.deadlineMs();
    let isEmpty = true;
    const takeItem: TakeItem = (item) => {
      isEmpty = false;
      take(item);
    };
    while (isEmpty && !this.done && !this.#isClosed) {
      const opened = this.#source ?? this.#open(deadlineMs);
      const source = (this.#source = opened instanceof Promise ? await opened : opened);
      if (this.#isClosed) return;
      try {
        await source.read(limit, maxBytes, takeItem, takePage);
        this.done = source.done;
        return;
      } catch (error) {
        // Its sources have already tried other nodes.
        if (source instanceof MergedSource) throw error;
        this.#reads.failed(this.#nodeId, error, this.#failures);
        this.#range = source.rest;
        source.close();
        this.#source = null;
        if (bugPlanted('server-part-rest-lost')) this.done = true;
      }
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#source?.close();
  }

  #open(deadlineMs: number): NodeSource | MergedSource | Promise<NodeSource | MergedSource> {
    if (this.#failures.size > 0 && bugPlanted('server-part-at-another-instant')) {
      this.#timestamp = { ...this.#timestamp, revision: this.#timestamp.revision + 2 ** 32 };
    }
    const choice = this.#reads.tryChooseNodes(this.#timestamp, this.#partitions, this.#failures);
    if (typeof choice !== 'number') return this.#openOnAll(choice);
    const choosing = this.#reads.chooseNodes(this.#timestamp, this.#partitions, this.#failures, deadlineMs);
    return choosing.then((byNode) => this.#openOnAll(byNode));
  }

  #openOnAll(byNode: PartitionsByNode): NodeSource | MergedSource {
    return byNode.size === 1 ? this.#openOn(byNode.keys().next().value!) : this.#merge(byNode);
  }

  #merge(byNode: PartitionsByNode): MergedSource {
    const shares = Array.from(byNode, ([nodeId, partitions]) => {
      const source = new ReplicaSource(this.#reads, this.#timestamp, partitions, this.#range, false, this.#failures);
      source.#source = source.#openOn(nodeId);
      return { source, partitions: partitions.length };
    });
    return new MergedSource(shares, this.#range.reverse, this.#range.countOnly);
  }

  #openOn(nodeId: string): NodeSource {
    this.#nodeId = nodeId;
    const { nodeId: self, engine, clock, host, gate, pool, scheduler } = this.#reads.options;
    if (nodeId !== self) {
      return new RemotePages(this.#range, (page, maxBytes) =>
        this.#reads.readPart(nodeId, this.#timestamp, this.#partitions, page, maxBytes),
      );
    }
    const groups = this.#partitions.map((partition) => host.groups[partition]!);
    const indexes = indexesOf(this.#timestamp, this.#partitions);
    return scanReplicas(pool, {
      isLines: this.#isLines,
      engine,
      clock,
      scheduler,
      gate,
      groups,
      indexes,
      scan: this.#range,
      revision: this.#timestamp.revision,
    });
  }
}

function copyOfView(view: ItemView): ItemView {
  const { key, keyStart, keyLength, bytes, start, length, revision, expiresAtMs, contentType, count } = view;
  return { key, keyStart, keyLength, bytes, start, length, revision, expiresAtMs, contentType, count };
}

type ReadPage = (page: PartPage, maxBytes: number) => Promise<PartResponse>;

/** A range in partitions of another node, page by page. */
class RemotePages implements NodeSource {
  done = false;
  #isLater = false;
  readonly #readPage: ReadPage;
  #range: PartRange;
  /** The last page, until `#range` excludes its keys. Most ranges need no second page. */
  #page: Uint8Array | null = null;

  constructor(range: PartRange, readPage: ReadPage) {
    this.#range = range;
    this.#readPage = readPage;
  }

  get rest(): PartRange {
    const lastKey = this.#page === null ? null : lastKeyOf(this.#page);
    if (lastKey !== null) this.#range = rangeAfter(this.#range, lastKey);
    this.#page = null;
    return this.#range;
  }

  async read(limit: number, maxBytes: number, take: TakeItem, takePage?: TakePage): Promise<void> {
    const { page, done } = await this.#readPage({ range: this.rest, limit, isLater: this.#isLater }, maxBytes);
    this.done = done;
    this.#isLater = true;
    this.#page = page;
    if (takePage !== undefined) takePage(page);
    else for (const items = new PartItems(page); items.valid; items.next()) take(items);
  }

  close(): void {}
}
