import { CairnError } from '../../../src/base/errors.ts';
import type { StoredVersion, VersionView } from '../../../src/encoding/codec/versions.ts';
import type { LocalService, NodeStatus, Readiness, Service } from '../../../src/database/service/service.ts';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  ScanOptions,
  TriedGet,
  VersionsOptions,
  VersionsPage,
} from '../../../src/database/reads/scan.ts';
import { specOf } from '../../../src/database/commands/command-table.ts';
import type { Command, Done } from '../../../src/database/commands/command.ts';
import type { Key } from '../../../src/database/commands/key.ts';

/**
 * The service of a node that forwards nothing. It refuses commands of partitions that it does not
 * lead.
 */
export class LocalOnly implements Service {
  readonly local: LocalService;

  constructor(local: LocalService) {
    this.local = local;
  }

  get nodeId(): string {
    return this.local.nodeId;
  }

  get partitionCount(): number {
    return this.local.partitionCount;
  }

  get found(): VersionView {
    return this.local.found;
  }

  get triedPartition(): number {
    return this.local.triedPartition;
  }

  tryGet(key: Uint8Array, start: number, length: number): TriedGet {
    return this.local.tryGet(key, start, length);
  }

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    return this.local.get(key, options);
  }

  versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    return this.local.versions(key, options);
  }

  write(command: Command, done: Done): void {
    const write = this.#write.bind(this);
    specOf(command).submit(command, { write, read: (txn) => write(specOf(txn).partition(txn), txn, done) }, done);
  }

  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    return this.local.multiGet(keys, options);
  }

  openScan(options: ScanOptions): Promise<Scan> {
    return this.local.openScan(options);
  }

  query(): Promise<never> {
    return Promise.reject(new CairnError('not_implemented', 'this service has no queries'));
  }

  openWatch(): Promise<never> {
    return Promise.reject(new CairnError('not_implemented', 'this service has no watches'));
  }

  readiness(): Readiness {
    return this.local.readiness();
  }

  status(): NodeStatus {
    return this.local.status();
  }

  #write(partition: number, command: Command, done: Done): void {
    const refusal = this.local.write(partition, command, done);
    if (refusal !== null) queueMicrotask(() => done(refusal));
  }
}
