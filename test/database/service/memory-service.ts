import { REVISION_EPOCH_MS, revisionAtMs } from '../../../src/base/times.ts';
import { assert } from '../../../src/base/assert.ts';
import { compareBytes } from '../../../src/base/bytes.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { StoredVersion, VersionView } from '../../../src/encoding/codec/versions.ts';
import type { NodeStatus, Readiness, Service } from '../../../src/database/service/service.ts';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  TakeItem,
  ScanOptions,
  VersionsOptions,
  VersionsPage,
} from '../../../src/database/reads/scan.ts';
import { giveItem } from '../../../src/database/reads/scan-items.ts';
import { storedVersion } from '../../../src/database/reads/record-view.ts';
import { isAbsentAt, isTombstone, recordExpiresAt } from '../../../src/storage/lsm/record.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { Idempotency } from '../../../src/database/writes/idempotency/idempotency.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { RowReader, RowWriter } from '../../../src/replication/groups/rows.ts';
import type { Command, Done, Outcome } from '../../../src/database/commands/command.ts';
import { batchAnswer } from '../../../src/database/commands/batch.ts';
import { problemOf, specOf } from '../../../src/database/commands/command-table.ts';
import type { State, Version } from '../../../src/database/commands/state.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import { PLAIN_STATE } from '../commands/plain-state.ts';

/** A key that a scan sees, with the version at its read timestamp. */
interface Row {
  readonly key: Uint8Array;
  readonly version: StoredVersion;
}

/** All versions of one key, oldest first. */
interface History {
  readonly key: Uint8Array;
  readonly versions: { readonly revision: number; readonly record: Uint8Array }[];
}

const PARTITIONS = 64;
const LIMITS = { maxValueBytes: 16 << 20, maxEntryBytes: 17 << 20 };

const ONLY_GROUP = { partition: 0, raft: { term: 1 } } as unknown as Group;

/** Keeps every version of each key in memory. Its answers are right, but nothing is durable. */
export class MemoryStore implements Omit<Service, 'write' | 'query' | 'openWatch'> {
  readonly nodeId: string = 'memory';
  found: VersionView = {
    bytes: new Uint8Array(0),
    start: 0,
    length: 0,
    revision: 0,
    expiresAtMs: 0,
    contentType: '',
  };
  triedPartition = 0;
  ready = true;
  /** When set, `tryGet` always returns 'blocked'. */
  blocked = false;
  /** When set, asynchronous answers wait until it resolves. */
  gate: Promise<void> | null = null;
  openScans = 0;
  /** How many stale reads there were, and the age that they are told. */
  staleReads = 0;
  stalenessMs = 0;
  /** Items that scans have given out. */
  scannedItems = 0;
  /** Reads below it are refused with `history_gone`. */
  historyFloor = 0;
  /** In one page of `versions`. */
  mostVersions = 1000;
  /** The time at which expiry is judged. Tests move it. */
  nowMs = REVISION_EPOCH_MS + 1;
  readonly #histories = new Map<string, History>();
  readonly #systemRows = new Map<string, Version>();
  readonly #retries = new Idempotency({ partitionCount: PARTITIONS });
  readonly #rows = new RowWriter();
  readonly #reader = new RowReader();
  #revision = 4096;

  get partitionCount(): number {
    return PARTITIONS;
  }

  tryGet(key: Uint8Array, start: number, length: number): 'found' | 'absent' | 'blocked' {
    const { partition, bytes } = hashKey(key.subarray(start, start + length), PARTITIONS);
    this.triedPartition = partition;
    if (this.blocked) return 'blocked';
    const version = this.#versionAt(bytes, 0);
    if (version === null) return 'absent';
    this.found = { ...version, bytes: version.value, start: 0, length: version.value.length };
    return 'found';
  }

  async get({ bytes }: Key, options: ReadOptions): Promise<StoredVersion | null> {
    await this.gate;
    this.#check(options);
    const version = this.#versionAt(bytes, options.at);
    const { stalenessMs } = this.#staleness(options);
    if (stalenessMs !== undefined) options.onStaleness?.(stalenessMs);
    return version;
  }

  async versions({ bytes }: Key, { before, limit }: VersionsOptions): Promise<VersionsPage> {
    await this.gate;
    const floor = this.historyFloor;
    const all = this.#histories.get(name(bytes))?.versions ?? [];
    const kept = all.filter(({ revision, record }, i) => {
      const isNewestAtFloor = (all[i + 1]?.revision ?? Infinity) > floor && !isAbsentAt(record, 0, floor);
      return revision > floor || isNewestAtFloor;
    });
    const versions = kept.map(({ revision, record }, i) => {
      const end = kept[i + 1]?.revision ?? this.#now + 1;
      const expiry = recordExpiresAt(record, 0);
      const expired = expiry !== 0 && expiry < end;
      return { ...storedVersion(record, revision), deleted: isTombstone(record, 0), expired };
    });
    const older = versions.filter(({ revision }) => before === 0 || revision < before).reverse();
    const page = older.slice(0, Math.min(limit || Infinity, this.mostVersions));
    return { versions: page, done: page.length === older.length, minRevision: Math.max(1, floor) };
  }

  /** Evaluates the command as a leader does, and stores its rows. */
  protected execute(command: Command): Outcome {
    const problem = problemOf(command, LIMITS);
    if (problem !== null) return problem;
    const at = this.#revision + 1;
    let lastChange = 0;
    const state: State = {
      ...PLAIN_STATE,
      revision: this.#revision,
      read: ({ bytes }, namespace = USER_DATA) => {
        lastChange = this.#histories.get(name(bytes))?.versions.at(-1)?.revision ?? 0;
        return namespace === USER_DATA ? this.#recordAt(bytes, 0) : (this.#systemRows.get(name(bytes)) ?? null);
      },
      get lastChange() {
        return lastChange;
      },
    };
    const { retry } = command;
    const writer = this.#rows.open(new PayloadSlabs(4096));
    const outcome =
      retry === undefined
        ? specOf(command).evaluate(command, state, LIMITS, at, writer)
        : this.#retries.evaluate(command, retry, {
            group: ONLY_GROUP,
            state,
            limits: LIMITS,
            revision: at,
            rows: writer,
          });
    assert(outcome !== 'needs-fetch', 'everything is in memory');
    if (this.#rows.count === 0) return outcome;
    this.#revision = at;
    const { payload } = this.#rows;
    const rows = this.#reader.open(payload, 0, payload.length, at);
    while (rows.next()) {
      const key = payload.slice(rows.keyStart, rows.keyStart + rows.keyLength);
      const record = payload.slice(rows.recordStart, rows.recordStart + rows.recordLength);
      if (rows.namespace !== USER_DATA) {
        const version = { revision: at, bytes: record, recordStart: 0, recordLength: record.length };
        this.#systemRows.set(name(key), version);
        continue;
      }
      const history = this.#histories.get(name(key)) ?? { key, versions: [] };
      history.versions.push({ revision: at, record });
      this.#histories.set(name(key), history);
    }
    return outcome;
  }

  async multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    const copies = keys.map((key) => new Uint8Array(key));
    await this.gate;
    this.#check(options);
    const revision = options.at === 0 ? this.#revision : options.at;
    const versions = copies.map((key) => this.#versionAt(key, options.at));
    return { revision, versions, ...this.#staleness(options) };
  }

  async openScan(options: ScanOptions): Promise<Scan> {
    this.#check(options);
    const startKey = new Uint8Array(options.startKey);
    const endKey = options.endKey === null ? null : new Uint8Array(options.endKey);
    const revision = options.at === 0 ? this.#revision : options.at;
    const rows: Row[] = [];
    for (const { key } of this.#histories.values()) {
      if (compareBytes(key, startKey) < 0 || (endKey !== null && compareBytes(key, endKey) >= 0)) continue;
      const version = this.#versionAt(key, revision);
      if (version !== null) rows.push({ key, version });
    }
    rows.sort((a, b) => compareBytes(a.key, b.key));
    if (options.reverse) rows.reverse();
    this.openScans++;
    return new MemoryScan(
      this.#staleness(options).stalenessMs ?? 0,
      rows,
      options.keysOnly,
      revision,
      (items) => (this.scannedItems += items),
      () => this.openScans--,
    );
  }

  readiness(): Readiness {
    return {
      ready: this.ready,
      checks: [{ name: 'serving', ok: this.ready, detail: this.ready ? 'serving' : 'draining' }],
    };
  }

  status(): NodeStatus {
    return {
      nodeId: this.nodeId,
      version: '0.0.0',
      startedAtMs: 0,
      httpLibrary: 'none',
      dataDir: '',
      clusterId: 'memory-cluster',
      revision: this.#revision,
      partitions: Array.from({ length: PARTITIONS }, (_, partition) => ({
        partition,
        leader: this.nodeId,
        replicas: [this.nodeId],
        voters: [this.nodeId],
        role: 'leader',
        term: 1,
        commitIndex: 0,
        appliedIndex: 0,
        electionsStood: 1,
        electionsWon: 1,
        followers: [],
      })),
      peers: [],
      storage: { memtableBytes: 0, frozenMemtables: 0, levels: [], logBytes: 0, blockCacheBytes: 0 },
    };
  }

  #staleness({ consistency }: ReadOptions): { stalenessMs?: number } {
    if (consistency !== 'stale') return {};
    this.staleReads++;
    return { stalenessMs: this.stalenessMs };
  }

  #check(options: ReadOptions): void {
    if (options.at > this.#revision) throw new CairnError('invalid_request', `revision ${options.at} is in the future`);
    if (options.at === 0 || options.at >= this.historyFloor) return;
    throw new CairnError('history_gone', `revision ${options.at} is gone`, {
      extra: { minRevision: this.historyFloor },
    });
  }

  #versionAt(key: Uint8Array, at: number): StoredVersion | null {
    const found = this.#recordAt(key, at);
    return found === null ? null : storedVersion(found.bytes, found.revision);
  }

  #recordAt(key: Uint8Array, at: number): Version | null {
    const until = at === 0 ? this.#revision : at;
    const found = this.#histories.get(name(key))?.versions.findLast(({ revision }) => revision <= until);
    if (found === undefined) return null;
    const { revision, record } = found;
    if (isAbsentAt(record, 0, Math.max(this.#now, revision))) return null;
    return { revision, bytes: record, recordStart: 0, recordLength: record.length };
  }

  get #now(): number {
    return revisionAtMs(this.nowMs + 1) - 1;
  }
}

/** A service over MemoryStore, for tests of the protocols. */
export class MemoryService extends MemoryStore implements Service {
  /** When set, every write fails with it. */
  writeError: CairnError | null = null;
  #done: (() => void)[] = [];

  write(command: Command, done: Done): void {
    const { writeError } = this;
    const results = command.kind === 'batch' ? command.operations.map(() => writeError!) : [];
    const failure = writeError === null || command.kind !== 'batch' ? writeError : batchAnswer(results);
    const outcome = failure ?? this.execute(command);
    this.#later(() => done(outcome));
  }

  query(): Promise<Uint8Array> {
    return Promise.reject(new CairnError('not_implemented', 'the store of the tests has no queries'));
  }

  openWatch(): Promise<never> {
    return Promise.reject(new CairnError('not_implemented', 'the store of the tests has no watches'));
  }

  /** Answers all writes of a loop turn together, like a group commit. */
  #later(done: () => void): void {
    if (this.#done.push(done) > 1) return;
    setImmediate(() => {
      void (this.gate ?? Promise.resolve()).then(() => {
        const calls = this.#done;
        this.#done = [];
        for (const call of calls) call();
      });
    });
  }
}

class MemoryScan implements Scan {
  readonly revision: number;
  readonly stalenessMs: number;
  readonly #rows: readonly Row[];
  readonly #keysOnly: boolean;
  readonly #onItems: (items: number) => void;
  readonly #onClose: () => void;
  #at = 0;
  #closed = false;

  constructor(
    stalenessMs: number,
    rows: readonly Row[],
    keysOnly: boolean,
    revision: number,
    onItems: (items: number) => void,
    onClose: () => void,
  ) {
    this.stalenessMs = stalenessMs;
    this.#rows = rows;
    this.#keysOnly = keysOnly;
    this.revision = revision;
    this.#onItems = onItems;
    this.#onClose = onClose;
  }

  get done(): boolean {
    return this.#at >= this.#rows.length;
  }

  async read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    let count = 0;
    let bytes = 0;
    while (!this.done && count < limit && (count === 0 || bytes < maxBytes)) {
      const { key, version } = this.#rows[this.#at++]!;
      giveItem(this.#keysOnly ? { ...version, key, value: new Uint8Array(0) } : { ...version, key }, take);
      count++;
      bytes += key.length + version.value.length;
    }
    this.#onItems(count);
  }

  close(): void {
    if (!this.#closed) this.#onClose();
    this.#closed = true;
  }
}

function name(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}
