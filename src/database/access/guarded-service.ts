import { CairnError } from '../../base/errors.js';
import { prefixRange, type KeyRange } from '../../base/key-ranges.js';
import type { Principal } from '../../base/principal.js';
import type { VersionView, StoredVersion } from '../../encoding/codec/versions.js';
import { specOf } from '../commands/command-table.js';
import type { Command, Done } from '../commands/command.js';
import type { Key } from '../commands/key.js';
import type { AnyRequest } from '../../encoding/json/query/request.js';
import { firstProblem } from '../commands/write-limits.js';
import type { QueryOptions } from '../queries/query-options.js';
import type { NodeStatus, Readiness, Service } from '../service/service.js';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  ScanOptions,
  TakeItem,
  TriedGet,
  TryOptions,
  VersionsOptions,
  VersionsPage,
} from '../reads/scan.js';
import type { Watch } from '../watch/watch.js';
import type { WatchOptions } from '../watch/watches.js';

export interface FollowedWatch {
  readonly watch: Pick<Watch, 'isClosed' | 'end'>;
  /** Returns why the watch is no longer allowed, or null. */
  readonly refusal: () => CairnError | null;
}

/** The rights of one user, as `Identity` provides them. */
export interface UserRights {
  readonly principal: Principal;
  keyRefusal(right: 'read' | 'write', bytes: Uint8Array, start?: number, length?: number): CairnError | null;
  rangeRefusal(right: 'read' | 'write', range: KeyRange): CairnError | null;
  clusterRefusal(right: 'admin'): CairnError | null;
  maySeeIndex(prefix: Uint8Array): boolean;
  follow(watch: FollowedWatch): void;
}

/** Calls about single keys, which nodes also forward to each other. */
export type KeyCalls = Pick<Service, 'partitionCount' | 'write' | 'get' | 'versions' | 'multiGet'>;

/** Checks the rights of one user before each call about single keys. */
export class GuardedCalls<S extends KeyCalls> implements KeyCalls {
  readonly service: S;
  protected readonly identity: UserRights;

  constructor(service: S, identity: UserRights) {
    this.service = service;
    this.identity = identity;
  }

  get partitionCount(): number {
    return this.service.partitionCount;
  }

  async get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    this.#mustRead(key.bytes);
    return this.service.get(key, { user: this.identity.principal, ...options });
  }

  async versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    this.#mustRead(key.bytes);
    return this.service.versions(key, { user: this.identity.principal, ...options });
  }

  async multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    for (const key of keys) this.#mustRead(key);
    return this.service.multiGet(keys, { user: this.identity.principal, ...options });
  }

  write(command: Command, done: Done): void {
    const refusal = specOf(command).rights(command, this.identity);
    if (refusal === null) this.service.write({ user: this.identity.principal, ...command }, done);
    else queueMicrotask(() => done(refusal));
  }

  #mustRead(key: Uint8Array): void {
    const refusal = this.identity.keyRefusal('read', key);
    if (refusal !== null) throw refusal;
  }
}

/**
 * The service as one user may use it. A call that touches a key without the right is rejected as a
 * whole: no key is left out silently. The handlers of requests get no other service, so none can
 * forget a check.
 */
export class GuardedService extends GuardedCalls<Service> implements Service {
  get nodeId(): string {
    return this.service.nodeId;
  }

  get found(): VersionView {
    return this.service.found;
  }

  get stalenessMs(): number {
    return this.service.stalenessMs ?? 0;
  }

  get triedPartition(): number {
    return this.service.triedPartition;
  }

  tryGet(key: Uint8Array, start: number, length: number, options?: TryOptions, nowMs?: number): TriedGet {
    // `get` then rejects with the reason.
    if (this.identity.keyRefusal('read', key, start, length) !== null) return 'blocked';
    return this.service.tryGet(key, start, length, options, nowMs);
  }

  async openScan(options: ScanOptions): Promise<Scan> {
    const range = { startKey: options.startKey, endKey: options.endKey };
    const refusal = this.identity.rangeRefusal('read', range);
    if (refusal !== null) throw refusal;
    const scan = await this.service.openScan({ user: this.identity.principal, ...options });
    return new GuardedScan(scan, () => this.identity.rangeRefusal('read', range));
  }

  query(request: AnyRequest, options: QueryOptions): Promise<Uint8Array> {
    const { identity } = this;
    const range = prefixRange(request.prefix);
    const refusal = (): CairnError | null => identity.rangeRefusal('read', range);
    const before = refusal();
    if (before !== null) return Promise.reject(before);
    const maySee = (prefix: Uint8Array): boolean => identity.maySeeIndex(prefix);
    const isAdmin = (): boolean => identity.clusterRefusal('admin') === null;
    return this.service.query(request, { ...options, user: identity.principal, refusal, maySee, isAdmin });
  }

  async openWatch(options: WatchOptions): Promise<Watch> {
    const refusal = (): CairnError | null =>
      firstProblem(options.ranges, (range) => this.identity.rangeRefusal('read', range));
    const before = refusal();
    if (before !== null) throw before;
    const watch = await this.service.openWatch({ user: this.identity.principal, ...options });
    this.identity.follow({ watch, refusal });
    return watch;
  }

  readiness(): Readiness {
    return this.service.readiness();
  }

  status(): NodeStatus {
    return this.service.status();
  }
}

/** A scan may take long, and the rights may change meanwhile. */
export class GuardedScan implements Scan {
  readonly revision: number;
  readonly stalenessMs?: number;
  readonly #scan: Scan;
  readonly #refusal: () => CairnError | null;

  /** `refusal` returns why the scan is no longer allowed, or null. */
  constructor(scan: Scan, refusal: () => CairnError | null) {
    this.revision = scan.revision;
    if (scan.stalenessMs !== undefined) this.stalenessMs = scan.stalenessMs;
    this.#scan = scan;
    this.#refusal = refusal;
  }

  get done(): boolean {
    return this.#scan.done;
  }

  read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    const refusal = this.#refusal();
    return refusal === null ? this.#scan.read(limit, maxBytes, take) : Promise.reject(refusal);
  }

  close(): void {
    this.#scan.close();
  }
}
