import { compareBytes } from '../../../base/bytes.ts';
import { ClientError, ConflictError } from '../../../client/errors.ts';
import { epochMsOf } from '../../../client/fields.ts';
import type { PutOrDelete, BatchResult, CairnClient, Key } from '../../../client/index.ts';
import type { PastValue } from '../../../streams/backup/format/file-reader.ts';
import type { KeyspaceRestore } from '../etcd/keyspace-restore.ts';
import type { BatchWriter } from '../transfer/operation-sender.ts';

/** The most keys that the output names. Further keys are only counted. */
const MAX_NAMES = 5;

/** Counts keys, and remembers the first few in key order. */
export class KeyCount {
  count = 0;
  readonly first: Buffer[] = [];

  add(key: string | Uint8Array): void {
    this.count++;
    const bytes = Buffer.from(key);
    // Answers come in any order.
    if (this.first.length === MAX_NAMES && compareBytes(bytes, this.first.at(-1)!) > 0) return;
    this.first.push(bytes);
    this.first.sort(compareBytes);
    this.first.length = Math.min(this.first.length, MAX_NAMES);
  }
}

type Kind = 'written' | 'deleted' | 'same' | 'changed';
export type Put = Extract<PutOrDelete, { readonly bytes: Uint8Array }>;
type EtcdPut = PastValue & { readonly put: Uint8Array };

export function isEtcdPut(operation: PutOrDelete): operation is EtcdPut {
  return 'etcd' in operation;
}

export interface ConditionalOptions {
  /** The revision at which the restore began. A key with a higher revision was written by another client. */
  readonly beganAt: number;
  /** A dry run only counts. */
  readonly isDry: boolean;
  /** Tells a dry run the error that a write would end with. */
  readonly predictError?: ((operation: PutOrDelete) => Promise<ClientError | null>) | undefined;
  readonly keyspace?: Pick<KeyspaceRestore, 'put'> | undefined;
}

/** Writes what a backup has, unless others have changed the key since the restore began. */
export class ConditionalWrites implements BatchWriter {
  readonly written = new KeyCount();
  readonly deleted = new KeyCount();
  /** These keys have the value already. */
  readonly same = new KeyCount();
  /** Other clients have changed these keys during the restore, so they are left alone. */
  readonly changed = new KeyCount();
  readonly #client: Pick<CairnClient, 'getRaw' | 'versionsRaw' | 'putRaw' | 'delete'>;
  readonly #options: ConditionalOptions;
  readonly #nowRevisions = new WeakMap<PutOrDelete, number>();

  constructor(client: Pick<CairnClient, 'getRaw' | 'versionsRaw' | 'putRaw' | 'delete'>, options: ConditionalOptions) {
    this.#client = client;
    this.#options = options;
  }

  /**
   * Must be called before `batch`, with the key's revision in the cluster. An absent key has the default, 0.
   */
  expect(operation: PutOrDelete, nowRevision: number): void {
    this.#nowRevisions.set(operation, nowRevision);
  }

  batch(operations: readonly PutOrDelete[]): Promise<BatchResult[]> {
    return Promise.all(operations.map((operation) => this.#write(operation)));
  }

  async #write(operation: PutOrDelete): Promise<BatchResult> {
    const key = 'delete' in operation ? operation.delete : operation.put;
    const ifRevision = this.#nowRevisions.get(operation) ?? 0;
    const isDelete = 'delete' in operation;
    try {
      const kind = ifRevision > this.#options.beganAt ? 'changed' : await this.#carryOut(operation, ifRevision);
      this[kind].add(key);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (!(error instanceof ConflictError)) return { error };
      this[isDelete && error.currentRevision === 0 ? 'same' : 'changed'].add(key);
    }
    return { revision: ifRevision, deleted: isDelete };
  }

  async #carryOut(operation: PutOrDelete, ifRevision: number): Promise<Kind> {
    const { isDry, predictError, keyspace } = this.#options;
    if (keyspace !== undefined && isEtcdPut(operation)) {
      const kind = await keyspace.put(operation.put, operation);
      const refusal = isDry && kind === 'written' && (await predictError?.(operation));
      if (refusal) throw refusal;
      return kind;
    }
    if ('delete' in operation) {
      const refusal = isDry && (await predictError?.(operation));
      if (refusal) throw refusal;
      if (!isDry) await this.#client.delete(operation.delete, { ifRevision });
      return 'deleted';
    }
    const { put, bytes, ...options } = operation as Put;
    if (ifRevision !== 0 && isSameValue(await this.#client.getRaw(put), operation as Put)) return 'same';
    if (isDry) {
      if (ifRevision === 0 && (await this.#hasChanged(put))) return 'changed';
      const refusal = await predictError?.(operation);
      if (refusal) throw refusal;
      return 'written';
    }
    // Others may have deleted an absent key since the restore began.
    const condition = ifRevision === 0 ? { ifUnchangedSince: this.#options.beganAt } : { ifRevision };
    await this.#client.putRaw(put, bytes, { ...options, ...condition });
    return 'written';
  }

  /**
   * The newest version of an absent key says whether somebody has deleted it since the restore
   * began.
   */
  async #hasChanged(key: Key): Promise<boolean> {
    for await (const { revision } of this.#client.versionsRaw(key, { limit: 1 })) {
      return revision > this.#options.beganAt;
    }
    return false;
  }
}

/** Compares content type, expiry and bytes. The revisions may differ. */
export function isSameValue(a: Omit<Put, 'put'> | null, b: Omit<Put, 'put'>): boolean {
  const endOf = ({ expiresAt }: Omit<Put, 'put'>): number | undefined => expiresAt && epochMsOf(expiresAt);
  return a !== null && endOf(a) === endOf(b) && isSameContent(a, b);
}

export function isSameContent(a: Omit<Put, 'put'>, b: Omit<Put, 'put'>): boolean {
  return a.contentType === b.contentType && compareBytes(a.bytes, b.bytes) === 0;
}
