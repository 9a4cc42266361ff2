import { CairnError } from '../../../src/base/errors.ts';
import type { Prng } from '../../prng.ts';
import type {
  Answer,
  PlainWrite,
  Command,
  Expiry,
  Patch,
  TxnOperation,
} from '../../../src/database/commands/command.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import type { AnsweredWrite } from '../../checkers/queries/real-time.ts';
import { deletionOf, placed, putOf, write } from '../../writing.ts';
import { anyDocument, anyMergePatch } from './documents.ts';
import type { QueryWorld } from './query-world.ts';

/** Most TTLs expire within a run. The shortest can expire while a transaction has locked their key. */
const TTLS_SECONDS = [0.005, 0.03, 0.2, 1, 3600];
const MAX_KEYS_OF_WRITE = 5;
const KINDS = ['put', 'put', 'patch', 'delete', 'batch', 'txn', 'range-delete'] as const;

type WriteKind = (typeof KINDS)[number];

/** Clients that change documents with every kind of write. */
export class DocumentWrites {
  readonly answered: AnsweredWrite[] = [];
  readonly #world: QueryWorld;
  readonly #prng: Prng;
  readonly #keys: readonly string[];
  readonly #kinds: readonly WriteKind[];
  readonly #ttlShare: number;

  constructor(world: QueryWorld, prng: Prng, keys: readonly string[]) {
    this.#world = world;
    this.#prng = prng;
    this.#keys = keys;
    this.#kinds = [...KINDS, ...Array.from({ length: prng.pick([0, 3, 12]) }, () => 'txn' as const)];
    this.#ttlShare = prng.pick([0, 0.1, 0.4]);
  }

  /** Resolves with the answer, or with null if the command was refused or its outcome is unknown. */
  async send(command: Command): Promise<Answer | null> {
    const { reached } = this.#world;
    const invoked = this.#world.point();
    const answer = await this.#world.ask(`a ${command.kind}`, (service) =>
      write(service, placed(command, service.partitionCount)),
    );
    if (answer === null || answer instanceof CairnError) return null;
    const returned = this.#world.point();
    for (const change of changesOf(command, answer)) this.answered.push({ ...change, invoked, returned });
    reached.count(`documents written by ${command.kind}`);
    return answer;
  }

  async sendAny(): Promise<void> {
    await this.send(this.#anyCommand());
  }

  #anyCommand(): Command {
    const prng = this.#prng;
    const partitions = this.#world.cluster.groups;
    const key = prng.pick(this.#keys);
    // A transaction may name a key twice.
    const some = Array.from({ length: prng.between(2, MAX_KEYS_OF_WRITE) }, () => prng.pick(this.#keys));
    const distinct = [...new Set(some)].sort();
    switch (prng.pick(this.#kinds)) {
      case 'put':
        return { ...this.#anyPut(key), condition: prng.chance(0.2) ? { exists: true } : null };
      case 'patch':
        return this.#anyPatch(key);
      case 'delete':
        return deletionOf(partitions, key);
      case 'batch': {
        if (prng.chance(0.3)) {
          const change = (each: string): Patch => ({
            ...this.#anyPatch(each),
            condition: prng.chance(0.3) ? { exists: true } : null,
          });
          return { kind: 'batch', operations: distinct.map(change) };
        }
        const operations = distinct.map((each) => this.#anyBatchOperation(each));
        return { kind: 'batch', operations, mayShare: prng.chance(0.5) };
      }
      case 'txn': {
        const compares = prng.chance(0.3) ? [{ target: 'exists', key: this.#place(key), exists: true } as const] : [];
        const failure = compares.map(() => this.#anyPut(key));
        return { kind: 'txn', compares, success: some.map((each) => this.#anyTxnOperation(each)), failure };
      }
      case 'range-delete': {
        const keys = distinct.slice(0, 2).map((each) => this.#place(each));
        return { kind: 'deleteUnchanged', keys, upTo: this.answered.at(-1)?.revision ?? 1 };
      }
    }
  }

  #anyTxnOperation(key: string): TxnOperation {
    const dice = this.#prng.unit();
    if (dice < 0.3) return this.#anyPatch(key);
    return dice < 0.4
      ? { kind: 'increment', key: this.#place(key), path: '/total', by: 1 }
      : this.#anyBatchOperation(key);
  }

  #anyBatchOperation(key: string): PlainWrite {
    return this.#prng.chance(0.1) ? deletionOf(this.#world.cluster.groups, key) : this.#anyPut(key);
  }

  /** A raw value looks like a document, and must match no filter. */
  #anyPut(key: string): PlainWrite & { readonly kind: 'put' } {
    const prng = this.#prng;
    const contentType = prng.chance(0.05) ? 'text/plain' : '';
    const options = { contentType, ...this.#anyExpiry() };
    return { ...putOf(this.#world.cluster.groups, key, anyDocument(prng), options), condition: null };
  }

  /** An empty patch changes only the expiry. */
  #anyPatch(key: string): Patch & { readonly condition: null } {
    const prng = this.#prng;
    const isEmpty = this.#ttlShare > 0 && prng.chance(0.3);
    const patch = Buffer.from(isEmpty ? '{}' : anyMergePatch(prng));
    const expiry = isEmpty || prng.chance(0.3) ? this.#anyExpiry() : null;
    return { kind: 'patch', format: 'merge', key: this.#place(key), patch, expiry, condition: null };
  }

  #anyExpiry(): Expiry {
    return { ttlSeconds: this.#prng.chance(this.#ttlShare) ? this.#prng.pick(TTLS_SECONDS) : 0, expiresAtMs: 0 };
  }

  #place(key: string): Key {
    return hashKey(Buffer.from(key), this.#world.cluster.groups);
  }
}

type Change = Omit<AnsweredWrite, 'invoked' | 'returned'>;

/** The changes that the answer proves. A delete in a batch or a transaction may have found nothing. */
function changesOf(command: Command | TxnOperation, answer: Answer): Change[] {
  const { revision } = answer;
  switch (command.kind) {
    case 'put':
      return [{ key: textOf(command.key.bytes), revision, payload: textOf(command.value) }];
    case 'patch':
    case 'increment':
    case 'append':
      return [{ key: textOf(command.key.bytes), revision }];
    case 'delete':
      return answer.deleted === true ? [{ key: textOf(command.key.bytes), revision, payload: null }] : [];
    case 'batch':
      return command.operations.flatMap((operation, i) => {
        const result = answer.results![i]!;
        return result instanceof CairnError ? [] : changesOf(operation, result);
      });
    case 'txn': {
      const operations = answer.succeeded === true ? command.success : command.failure;
      const last = new Map(operations.map((operation) => [textOf(operation.key.bytes), operation]));
      return [...last.values()].flatMap((operation) => changesOf(operation, { revision }));
    }
    case 'get':
    case 'deleteUnchanged':
    case 'updateOne':
    case 'etcd':
      return [];
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
