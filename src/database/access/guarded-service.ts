// A request may wait long after it was admitted: for its client, for memory, for a leader or for a lock. Its rights
// must still hold when it is served (rule rights-have-bounded-staleness).
//
// So handlers reach data only through these classes, for anonymous clients too, and each call checks the current rights.
// A read is checked again when it has its result, which covers every wait within the service. A write cannot be taken
// back, so it carries its `sender`, whose rights are checked again after each wait.

import { CairnError } from '../../base/errors.ts';
import { prefixRange, type KeyRange } from '../../base/key-ranges.ts';
import type { Principal } from '../../base/principal.ts';
import type { VersionView, StoredVersion } from '../../encoding/codec/versions.ts';
import type { Command, Done, Sender } from '../commands/command.ts';
import type { Key } from '../commands/key.ts';
import { isReadOnly, TXN_SPEC } from '../commands/txn.ts';
import type { AnyRequest } from '../../encoding/json/query/request.ts';
import { firstProblem } from '../commands/write-limits.ts';
import type { QueryOptions } from '../queries/query-options.ts';
import type { NodeStatus, Readiness, Service } from '../service/service.ts';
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
} from '../reads/scan.ts';
import type { Watch } from '../watch/watch.ts';
import type { WatchOptions } from '../watch/watches.ts';

export interface FollowedWatch {
  readonly watch: Pick<Watch, 'isClosed' | 'end'>;
  /** Returns why the watch is no longer allowed, or null. */
  readonly refusal: () => CairnError | null;
}

/** The rights of one client: an `Identity` or a `Stranger`. */
export interface UserRights extends Sender {
  /** Undefined for an anonymous client. */
  readonly principal: Principal | undefined;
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

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    const refusal = (): CairnError | null => this.identity.keyRefusal('read', key.bytes);
    return guardedRead(refusal, () => this.service.get(key, this.withUser(options)));
  }

  versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    const refusal = (): CairnError | null => this.identity.keyRefusal('read', key.bytes);
    return guardedRead(refusal, () => this.service.versions(key, this.withUser(options)));
  }

  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    const refusal = (): CairnError | null => firstProblem(keys, (key) => this.identity.keyRefusal('read', key));
    return guardedRead(refusal, () => this.service.multiGet(keys, this.withUser(options)));
  }

  write(command: Command, done: Done): void {
    const sender = this.identity;
    const refusal = sender.commandRefusal(command);
    if (refusal !== null) return queueMicrotask(() => done(refusal));
    const user = sender.principal;
    const sent = user === undefined ? { sender, ...command } : { user, sender, ...command };
    if (command.kind !== 'txn' || !isReadOnly(command)) return this.service.write(sent, done);
    const read = TXN_SPEC.own(command);
    this.service.write(sent, (outcome) => done(sender.commandRefusal(read) ?? outcome));
  }

  protected withUser<Options extends { readonly user?: Principal }>(options: Options): Options {
    const user = this.identity.principal;
    return user === undefined ? options : { user, ...options };
  }
}

/** Checks the rights before and after a read. `refusal` returns why the read is not allowed, or null. */
export async function guardedRead<T>(refusal: () => CairnError | null, read: () => Promise<T>): Promise<T> {
  const before = refusal();
  if (before !== null) throw before;
  const result = await read();
  const after = refusal();
  if (after !== null) throw after;
  return result;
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

  get recentRefusals(): Service['recentRefusals'] {
    return this.service.recentRefusals;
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
    const scan = await this.service.openScan(this.withUser(options));
    return new GuardedScan(scan, () => this.identity.rangeRefusal('read', range));
  }

  query(request: AnyRequest, options: QueryOptions): Promise<Uint8Array> {
    const { identity } = this;
    const range = prefixRange(request.prefix);
    const refusal = (): CairnError | null => identity.rangeRefusal('read', range);
    const maySee = (prefix: Uint8Array): boolean => identity.maySeeIndex(prefix);
    const isAdmin = (): boolean => identity.clusterRefusal('admin') === null;
    const guarded = { refusal, maySee, isAdmin, ...options };
    return guardedRead(refusal, () => this.service.query(request, this.withUser(guarded)));
  }

  async openWatch(options: WatchOptions): Promise<Watch> {
    const refusal = (): CairnError | null =>
      firstProblem(options.ranges, (range) => this.identity.rangeRefusal('read', range));
    const before = refusal();
    if (before !== null) throw before;
    const watch = await this.service.openWatch(this.withUser(options));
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
class GuardedScan implements Scan {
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
