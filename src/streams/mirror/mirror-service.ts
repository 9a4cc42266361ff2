// Routes each request by the role of the cluster, which can change at run time. On a source, requests pass through
// unchanged. On a mirror, writes are forwarded to the source, stale reads use the watermark, and linearizable reads use
// a fresh read timestamp of the source.

import { compareBytes } from '../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import { prefixRange, without, type KeyRange } from '../../base/key-ranges.ts';
import { partitionOf } from '../../base/placement.ts';
import { revisionToMs, type Revision } from '../../base/times.ts';
import type { StoredVersion, VersionView } from '../../encoding/codec/versions.ts';
import { ownCommand, specOf } from '../../database/commands/command-table.ts';
import type { Command, Done } from '../../database/commands/command.ts';
import type { Key } from '../../database/commands/key.ts';
import { senderRefusal } from '../../database/commands/parts.ts';
import { appendsOf, numberedRangeOf } from '../../database/commands/append.ts';
import { comparedRanges } from '../../database/commands/range-compare.ts';
import { ABSENT, BLOCKED } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { AnyRequest } from '../../encoding/json/query/request.ts';
import { isAbsentAt } from '../../storage/lsm/record.ts';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { decodeQueryCursor } from '../../database/queries/query-cursor.ts';
import type { QueryOptions } from '../../database/queries/query-options.ts';
import { noWatermark, type Watermark } from '../../database/reads/mirror-view.ts';
import { readVersion } from '../../database/reads/read-version.ts';
import { RecordView } from '../../database/reads/record-view.ts';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  ScanOptions,
  TriedGet,
  TryOptions,
  VersionsOptions,
  VersionsPage,
} from '../../database/reads/scan.ts';
import type { RoutedService } from '../../database/service/routing/routed-service.ts';
import type { NodeStatus, Readiness, Service } from '../../database/service/service.ts';
import { isInRanges } from '../../database/watch/range-index.ts';
import type { Watch } from '../../database/watch/watch.ts';
import type { WatchOptions } from '../../database/watch/watches.ts';
import { Forwarding } from './forwarding.ts';
import type { Role } from './role.ts';
import { InheritedRetries } from './standby/inherited-retries.ts';
import { servedPrefixes } from './state.ts';
import type { MirrorContext } from './context.ts';

type ConsistencyOptions = Pick<ReadOptions, 'consistency' | 'minRevision'>;

/** A read is retried, because the end of a copy may raise the history floor above the read's timestamp. */
const MAX_ATTEMPTS = 3;

export class MirrorService implements Service {
  readonly nodeId: string;
  readonly forwarding: Forwarding;
  readonly #context: MirrorContext;
  readonly #routed: RoutedService;
  readonly #role: Role;
  readonly #inherited: InheritedRetries;
  readonly #maxStalenessMs: number;
  readonly #found = new RecordView();
  #triedPartition = 0;
  #stalenessMs = 0;

  constructor(context: MirrorContext) {
    this.nodeId = context.routed.nodeId;
    this.#context = context;
    this.#routed = context.routed;
    this.#role = context.role;
    this.#inherited = new InheritedRetries(context);
    this.forwarding = new Forwarding(context);
    this.#maxStalenessMs = context.mirrorFrom?.maxStalenessMs ?? Infinity;
  }

  get routing(): RoutedService['routing'] {
    return this.#routed.routing;
  }

  get recentRefusals(): Service['recentRefusals'] {
    return this.#role.isSource ? this.#routed.recentRefusals : undefined;
  }

  get partitionCount(): number {
    return this.#routed.partitionCount;
  }

  get found(): VersionView {
    return this.#role.isSource ? this.#routed.found : this.#found;
  }

  get triedPartition(): number {
    return this.#role.isSource ? this.#routed.triedPartition : this.#triedPartition;
  }

  get stalenessMs(): number {
    return this.#role.isSource ? this.#routed.stalenessMs : this.#stalenessMs;
  }

  tryGet(key: Uint8Array, start: number, length: number, options: TryOptions = {}, nowMs?: number): TriedGet {
    if (this.#role.isSource) return this.#routed.tryGet(key, start, length, atSource(options), nowMs);
    return this.#tryAtWatermark(key, start, length, options, nowMs);
  }

  /**
   * The hot path of an edge. It is synchronous, so it needs no pin. After 'blocked', `get` reads the key or reports the
   * error.
   */
  #tryAtWatermark(key: Uint8Array, start: number, length: number, options: TryOptions, nowMs?: number): TriedGet {
    const { host, engine } = this.#context;
    const hash = xxHash32(key, start, length);
    const partition = partitionOf(key, start, length, hash, host.groups.length);
    this.#triedPartition = partition;
    const group = host.groups[partition]!;
    const mark =
      options.consistency === 'stale' && isInRanges(this.#role.ranges, key, start, length)
        ? this.#localWatermark(group, options.minRevision ?? 0, nowMs)
        : null;
    if (mark === null) return 'blocked';
    const code = engine.lookup(spaceOf(group.replicaId, USER_DATA), key, start, length, hash, mark.revision);
    if (code === BLOCKED) return 'blocked';
    const { hit } = engine;
    if (code === ABSENT || isAbsentAt(hit.bytes, hit.start, mark.revision)) return 'absent';
    this.#found.set(hit.bytes, hit.start, hit.length, hit.revision, engine.clockSteps);
    return 'found';
  }

  /** Returns the watermark if the replica here can serve a stale read at once, and sets `#stalenessMs`. */
  #localWatermark({ partition, appliedIndex }: Group, minRevision: Revision, nowMs?: number): Watermark | null {
    const { engine, staleness } = this.#context;
    const { mark } = this.#role.state;
    if (!this.#role.isKnown || mark === null || mark.revision < minRevision) return null;
    if (appliedIndex < mark.indexes[partition]! || engine.history.keptFrom > mark.revision) return null;
    this.#stalenessMs = nowMs === undefined ? staleness.ms : staleness.msAt(nowMs);
    return this.#stalenessMs > this.#maxStalenessMs ? null : mark;
  }

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    if (this.#role.isSource) {
      return isStaleAt(options.at, options) ? this.#getPast(key, options) : this.#routed.get(key, atSource(options));
    }
    const { host, engine } = this.#context;
    const group = host.groups[key.partition]!;
    const isPlain = options.consistency === 'stale' && options.at === 0 && this.#keyRefusal([key.bytes]) === null;
    if (isPlain && this.#role.isUnconfirmedSource && options.minRevision === undefined && group.isCurrent) {
      return this.#getUnconfirmed(key, group, options);
    }
    const mark = isPlain ? this.#localWatermark(group, options.minRevision ?? 0) : null;
    if (mark === null) return this.#getAnywhere(key, options);
    // This read has only missed the cache. It needs no pin, as it checks afterwards that the history was kept.
    options.onStaleness?.(this.#stalenessMs);
    return readVersion(engine, group, key.bytes, mark.revision).catch(() => this.#getAnywhere(key, options));
  }

  /**
   * A stale read must not wait for a majority to confirm the role. Its staleness bound holds unless a fence has sealed
   * the replica, because the new source accepts writes only after that seal. The read is not routed, because the
   * replica of another node may be sealed although the local replica is not.
   */
  async #getUnconfirmed(key: Key, group: Group, options: ReadOptions): Promise<StoredVersion | null> {
    let stalenessMs = 0;
    const reading = this.#context.localService.get(key, { ...options, onStaleness: (ms) => (stalenessMs = ms) });
    const version = await reading.catch(errorOrThrow);
    if (version instanceof CairnError || !(await this.#role.isSourceAt(group, group.appliedRevision))) {
      return this.#getAnywhere(key, options);
    }
    options.onStaleness?.(stalenessMs);
    return version;
  }

  #getPast(key: Key, { onStaleness, ...options }: ReadOptions): Promise<StoredVersion | null> {
    onStaleness?.(this.#ageOf(options.at));
    return this.#routed.get(key, atSource(options));
  }

  #getAnywhere(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    return this.multiGet([key.bytes], options).then(({ versions, stalenessMs = 0 }) => {
      options.onStaleness?.(stalenessMs);
      return versions[0]!;
    });
  }

  versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    if (this.#role.isSource) return this.#routed.versions(key, options);
    return this.#admit(this.#keyRefusal([key.bytes])).then(() => this.#routed.versions(key, options));
  }

  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    if (this.#role.isSource && !isStaleAt(options.at, options)) return this.#routed.multiGet(keys, atSource(options));
    return this.#read(
      () => this.#keyRefusal(keys),
      options.at,
      options,
      async (at, stale) => ({
        ...(await this.#routed.multiGet(keys, { ...options, at })),
        ...stale,
      }),
    );
  }

  openScan(options: ScanOptions): Promise<Scan> {
    if (this.#role.isSource && !isStaleAt(options.at, options)) return this.#routed.openScan(atSource(options));
    const { startKey, endKey, groups } = options;
    const own = {
      ...options,
      startKey: Uint8Array.from(startKey),
      endKey: endKey && Uint8Array.from(endKey),
      ...(groups && { groups: { ...groups, delimiter: Uint8Array.from(groups.delimiter) } }),
    };
    return this.#read(
      () => this.#rangeRefusal([own]),
      options.at,
      options,
      async (at, stale) => Object.assign(await this.#routed.openScan({ ...own, at }), stale),
    );
  }

  query(request: AnyRequest, options: QueryOptions): Promise<Uint8Array> {
    if (this.#role.isSource && options.consistency !== 'stale') return this.#routed.query(request, options);
    return this.#query(request, options);
  }

  async #query(request: AnyRequest, options: QueryOptions): Promise<Uint8Array> {
    const cursor = request.kind === 'query' && request.cursor !== null && decodeQueryCursor(request.cursor, request);
    const at = (cursor && cursor.revision) || (request.at ?? 0);
    return this.#read(
      () => this.#rangeRefusal([prefixRange(request.prefix)]),
      at,
      options,
      (readTimestamp, { stalenessMs }) => {
        if (stalenessMs !== undefined) options.onStaleness?.(stalenessMs);
        return this.#routed.query(request, { ...options, readTimestamp });
      },
    );
  }

  async openWatch(options: WatchOptions): Promise<Watch> {
    if (this.#role.isSource) return this.#routed.openWatch(options);
    await this.#admit(this.#rangeRefusal(options.ranges) ?? this.stalenessRefusal());
    const watch = await this.#routed.openWatch(options);
    const dropped = this.#rangeRefusal(options.ranges);
    if (dropped === null) return watch;
    watch.close();
    throw dropped;
  }

  write(command: Command, done: Done): void {
    if (this.#role.isSource) {
      return (this.#inherited.mayHaveRecord(command) ? this.#inherited : this.#routed).write(command, done);
    }
    if (!this.#role.isKnown) {
      const own = ownCommand(command);
      return void this.#role.latest().then(
        () => {
          const revoked = senderRefusal(own);
          if (revoked === null) this.write(own, done);
          else done(revoked);
        },
        (error: unknown) => done(new CairnError('unavailable', errorOrThrow(error).message)),
      );
    }
    const keys = specOf(command).keys(command);
    const ranges =
      command.kind === 'txn' ? [...comparedRanges(command), ...appendsOf(command).map(numberedRangeOf)] : [];
    const refusal =
      this.#keyRefusal(keys.map(({ bytes }) => bytes)) ?? this.#rangeRefusal(ranges) ?? this.#noWatermarkRefusal();
    if (refusal === null) this.forwarding.write(command, done);
    else queueMicrotask(() => done(refusal));
  }

  readiness(): Readiness {
    const readiness = this.#routed.readiness();
    if (!this.#role.isMirror) return readiness;
    // Without `--mirror-from` a source that was fenced by force never finds out that it has diverged.
    const parted = this.#role.state.divergence ?? this.#role.jobHold.reason;
    const problem = parted ?? this.#noWatermarkRefusal()?.message ?? this.stalenessRefusal()?.message ?? null;
    const check = { name: 'mirror', ok: problem === null, detail: problem ?? 'has a copy of its source' };
    return { ...readiness, ready: readiness.ready && check.ok, checks: [...readiness.checks, check] };
  }

  status(): NodeStatus {
    const status = this.#routed.status();
    return this.#role.isMirror ? { ...status, revision: this.#context.mirrorView.revision } : status;
  }

  /** Why the watermark is too old to be read, or null. */
  stalenessRefusal(): CairnError | null {
    const { staleness, mirrorView } = this.#context;
    if (mirrorView.position.mark === null || staleness.ms <= this.#maxStalenessMs) return null;
    const text = `this mirror may be ${staleness.ms} ms behind its source, and --mirror-max-staleness is ${this.#maxStalenessMs} ms`;
    const { divergence, fence } = this.#role.state;
    const isLasting = divergence !== null || fence?.isForced === true;
    return new CairnError('unavailable', isLasting ? `${text}; to read its data, start it without that option` : text);
  }

  /** Chooses a read timestamp and calls `read` with it. The timestamp is 0 if the cluster turns out to be a source. */
  async #read<T>(
    refusal: () => CairnError | null,
    at: Revision,
    options: ConsistencyOptions,
    read: (at: Revision, stale: { readonly stalenessMs?: number }) => Promise<T>,
  ): Promise<T> {
    const { mirrorView, staleness } = this.#context;
    await this.#admit(refusal());
    // An edge may drop a prefix while a read waits for its timestamp.
    const readIfServed: typeof read = (...timestamp) => {
      const dropped = refusal();
      return dropped === null ? read(...timestamp) : Promise.reject(dropped);
    };
    if (at !== 0) {
      // The staleness limit also bounds how long an offline mirror honours revoked rights.
      const tooStale = this.#role.isSource ? null : this.stalenessRefusal();
      if (tooStale !== null) throw tooStale;
      return read(at, isStaleAt(at, options) ? { stalenessMs: this.#ageOf(at) } : {});
    }
    for (let attempt = 1; ; attempt++) {
      if (this.#role.isSource) return read(0, {});
      try {
        if (options.consistency !== 'stale') return await readIfServed(await mirrorView.latest(), {});
        await this.#reach(options.minRevision ?? 0);
        const tooStale = this.stalenessRefusal();
        if (tooStale !== null) throw tooStale;
        return await readIfServed(mirrorView.mark.revision, { stalenessMs: staleness.ms });
      } catch (error) {
        if (this.#role.isSource && attempt < MAX_ATTEMPTS) continue;
        const { code, message } = errorOrThrow(error);
        if (code !== 'history_gone') throw error;
        if (attempt === MAX_ATTEMPTS) throw new CairnError('unavailable', `${message}; retry`, { cause: error });
      }
    }
  }

  /** Returns the staleness of a read at this revision, in milliseconds. Revisions are timestamps of the source. */
  #ageOf(at: Revision): number {
    const { host, mirrorView, staleness } = this.#context;
    const [newest, lagMs] = this.#role.isSource ? [host.now(), 0] : [mirrorView.revision, staleness.ms];
    return lagMs + Math.max(0, revisionToMs(newest) - revisionToMs(at));
  }

  async #reach(minRevision: Revision): Promise<void> {
    const latest = await this.#context.mirrorView.reach(minRevision);
    if (latest >= minRevision) return;
    throw new CairnError(
      'unavailable',
      `minRevision: the source has not reached revision ${minRevision}; it is at revision ${latest}`,
    );
  }

  async #admit(refusal: CairnError | null): Promise<void> {
    if (!this.#role.isKnown) await this.#role.latest();
    const problem = refusal ?? this.#noWatermarkRefusal();
    if (problem !== null) throw problem;
  }

  /** A mirror rejects requests until its first copy is complete, because it may also lack the source's users. */
  #noWatermarkRefusal(): CairnError | null {
    return this.#role.isMirror && this.#role.state.mark === null ? noWatermark() : null;
  }

  #keyRefusal(keys: readonly Uint8Array[]): CairnError | null {
    const outside = keys.find((key) => !isInRanges(this.#role.ranges, key, 0, key.length));
    if (outside === undefined) return null;
    return this.#notMirrored(`the key ${JSON.stringify(Buffer.from(outside).toString().slice(0, 200))}`);
  }

  #rangeRefusal(ranges: readonly KeyRange[]): CairnError | null {
    const isOutside = (range: KeyRange): boolean => !isEmpty(range) && without(range, this.#role.ranges).length > 0;
    return ranges.some(isOutside) ? this.#notMirrored('a part of this range') : null;
  }

  #notMirrored(found: string): CairnError {
    const prefixes = servedPrefixes(this.#role.state);
    const named = prefixes.slice(0, 5).map((prefix) => JSON.stringify(prefix.slice(0, 100)));
    const list = named.join(', ') + (prefixes.length > named.length ? ', ...' : '');
    const served = list === '' ? 'no complete prefix yet' : `only the prefixes ${list}`;
    return new CairnError('not_mirrored', `this edge has ${served}, so it cannot serve ${found}; ask its source`);
  }
}

/**
 * True for a stale read at an explicit revision, such as a later page. The response reports how stale that revision is.
 */
function isStaleAt(at: Revision, { consistency }: ConsistencyOptions): boolean {
  return at !== 0 && consistency === 'stale';
}

/** On a source, a read with `minRevision` becomes linearizable, because the local replica may lack that revision. */
function atSource<Options extends ConsistencyOptions>(options: Options): Options {
  if (options.minRevision === undefined) return options;
  const { consistency: _, ...linearizable } = options;
  return linearizable as Options;
}

function isEmpty({ startKey, endKey }: KeyRange): boolean {
  return endKey !== null && compareBytes(startKey, endKey) >= 0;
}
