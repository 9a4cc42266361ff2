import { xxHash32 } from '../base/hash.js';
import type { Logger } from '../base/logger.js';
import { failpoint } from '../base/failpoints.js';
import type { Engine } from '../engine/engine.js';
import { recordPayloadStart } from '../lsm/record.js';
import { CLUSTER_DATA, LATEST, spaceOf } from '../lsm/row-key.js';
import type { GroupHost } from '../groups/group-host.js';
import { RowReader, type RowKey } from '../groups/rows.js';
import type { Raft } from '../raft/raft.js';

/** How a document is stored. */
export interface DocumentKind<T> {
  /** The key of its row. */
  readonly name: string;
  encode(document: T): Uint8Array;
  /** Throws a CorruptionError. */
  decode(bytes: Uint8Array): T;
}

export interface MetaDocumentOptions<T> {
  readonly host: GroupHost;
  readonly engine: Pick<Engine, 'read'>;
  readonly kind: DocumentKind<T>;
  /** This node has read a newer version. */
  readonly onChanged: (document: T) => void;
  readonly logger: Logger;
}

/**
 * Whether a node that has just started may have known a newer version before it stopped: the end of its
 * log, which may be committed, has one, or has lost entries.
 */
export function isDocumentInTail(
  {
    raft,
    appliedIndex,
  }: { readonly raft: Pick<Raft, 'lastIndex' | 'entry' | 'repairing'>; readonly appliedIndex: number },
  { name }: { readonly name: string },
): boolean {
  const rows = new RowReader();
  for (let index = appliedIndex + 1; index <= raft.lastIndex; index++) {
    const { kind, data, revision } = raft.entry(index);
    if (kind !== 'normal') continue;
    rows.open(data, 0, data.length, revision);
    while (rows.next()) {
      const { bytes, namespace, keyStart, keyLength } = rows;
      const key = Buffer.from(bytes.buffer, bytes.byteOffset + keyStart, keyLength);
      if (namespace === CLUSTER_DATA && key.toString() === name) return true;
    }
  }
  return raft.repairing;
}

/**
 * A document that every node has, such as the cluster map: one row of the meta group, as this node's
 * replica has applied it. The leader of the group can also change it.
 */
export class MetaDocument<T extends { readonly epoch: number }> {
  readonly #options: MetaDocumentOptions<T>;
  readonly #key: RowKey;
  #current: T | null = null;
  /** The row is damaged on this node: there may be a document. */
  isUnreadable = false;
  /** Changes run one after the other. */
  #changes: Promise<unknown> = Promise.resolve();

  private constructor(options: MetaDocumentOptions<T>) {
    this.#options = options;
    const bytes = Buffer.from(options.kind.name);
    this.#key = { bytes, hash: xxHash32(bytes, 0, bytes.length) };
  }

  /** Resolves when the version on disk was read. */
  static async open<T extends { readonly epoch: number }>(options: MetaDocumentOptions<T>): Promise<MetaDocument<T>> {
    const document = new MetaDocument(options);
    const look = (): void => void document.#look();
    options.host.meta.onApplied({ entry: look, gap: look });
    await document.#look();
    return document;
  }

  /** The newest version that this node knows. Null if there is none yet, or it has not heard of it. */
  get current(): T | null {
    return this.#current;
  }

  /** The version that is current when this is called, or a later one. Rejects as a read does. */
  async latest(): Promise<T | null> {
    await this.#options.host.linearize(this.#options.host.meta);
    await this.#read();
    return this.#current;
  }

  /**
   * Replaces the document by the result of `next`; null keeps it. Only the leader of the meta group
   * can do this. Resolves with the version that a quorum has, changed or not. Rejects with the errors
   * of `next`. After `not_leader`, `not_ready` or `unavailable` nothing was changed. Other errors
   * mean the same as for a write.
   */
  change(next: (document: T | null) => T | null): Promise<T | null> {
    const change = this.#changes.then(() => this.#change(next));
    this.#changes = change.catch(() => undefined);
    return change;
  }

  async #change(next: (document: T | null) => T | null): Promise<T | null> {
    const { host, kind } = this.#options;
    const { meta } = host;
    const refusal = host.refusalFor(meta);
    if (refusal !== null) throw refusal;
    const { term } = meta.raft;
    await host.whenApplied(meta);
    // Even if nothing changes, the answer must show the latest version (rule state-answers-are-reads).
    await host.linearize(meta);
    await this.#read();
    // From here on one synchronous step (rule evaluate-and-append-at-once): nobody else appends to
    // this row.
    if (!meta.isServing || meta.raft.term !== term) throw host.notServing(meta);
    const document = next(this.#current);
    if (document !== null) await this.#append(kind.encode(document));
    return document ?? this.#current;
  }

  #append(value: Uint8Array): Promise<void> {
    const { host } = this.#options;
    const { meta } = host;
    return new Promise((resolve, reject) => {
      host.proposing.rowsOf(meta).put(CLUSTER_DATA, this.#key, value, 0, '');
      const refusal = host.proposing.append(meta, host.nextRevision(meta), (error) => {
        if (error === null) resolve();
        else reject(error);
      });
      if (refusal !== null) reject(refusal);
    });
  }

  /**
   * A document that can't be read must not keep the node from serving data. It goes on with the last
   * version.
   */
  async #look(): Promise<void> {
    const { kind, logger } = this.#options;
    try {
      await this.#read();
    } catch (error) {
      const { message } = error as Error;
      this.isUnreadable = true;
      logger.error(
        { document: kind.name, error: message },
        'cannot read a document of the cluster: the last one counts',
      );
    }
  }

  /** Reads may overtake each other; the newest version counts. */
  async #read(): Promise<void> {
    const { engine, host, kind, onChanged } = this.#options;
    const { bytes, hash } = this.#key;
    const found = await engine.read(spaceOf(host.meta.replicaId, CLUSTER_DATA), bytes, hash, LATEST);
    if (found === null) return;
    const { record } = found;
    const document = kind.decode(record.subarray(recordPayloadStart(record, 0, record.length)));
    if (this.#current !== null && document.epoch <= this.#current.epoch) return;
    this.#current = document;
    failpoint('meta-document-changed');
    onChanged(document);
  }
}
