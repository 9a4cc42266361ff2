import { assert } from '../../base/assert.ts';
import { MIN_STEP_MS, type ClockSteps } from '../../base/clock-steps.ts';
import { CairnError } from '../../base/errors.ts';
import { etcdPartition } from '../../base/etcd-keys.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import { ABSENT, BLOCKED, type Engine } from '../../storage/engine/engine.ts';
import { isAbsentAt, isTombstone } from '../../storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import { NativeWrites } from '../commands/etcd/native-writes.ts';
import type { NeedsFetch, Queue, RangeRows, ReadRange, ValueToStore, WantedRange } from '../commands/state.ts';
import { NOT_HERE, type State, type Version } from '../commands/state.ts';
import type { Key } from '../commands/key.ts';
import type { Fetched } from './fetched.ts';
import { IndexChanges } from './index-changes.ts';
import { QueueIndexes } from './queue-indexes.ts';
import { RangeCheck } from './range-check.ts';
import type { ValueValidator } from './value-validator.ts';

interface MissingKey {
  readonly key: Key;
  readonly namespace: number;
}

/** If only two clocks are known, the later clock may be the wrong clock. It must not keep records for years. */
const MAX_RETENTION_DELAY = 30 * 86_400_000 * REVISIONS_PER_MS;
/** The revision of a write in another partition may be ahead of this leader's clock by so much. */
const MAX_CLOCK_SKEW = 60_000 * REVISIONS_PER_MS;

interface ComparedRanges {
  readonly ranges: readonly ReadRange[];
  /** What `RangeCheck.result` has returned. */
  readonly ends: readonly Revision[] | CairnError | 'needs-scan';
}

/**
 * The state of a group that this node leads: what is applied, and the leader's own unapplied writes
 * above it (rule evaluate-and-append-at-once). One object serves one evaluation after the other.
 */
export class EvaluationState implements State {
  readonly indexes: IndexChanges;
  etcd: NativeWrites | null = null;
  readonly #nativeWrites = new NativeWrites(this);
  readonly #queues = new QueueIndexes();
  readonly #etcdPartition: number;
  readonly #engine: Engine;
  readonly #host: Pick<GroupHost, 'checkClock' | 'clockLag' | 'clusterClocks' | 'wallClock'>;
  readonly #validator: ValueValidator;
  #group: Group | null = null;
  #timestamp: Revision = 0;
  #fetched: Fetched | null = null;
  /** The value of a key that was read has expired. */
  #hasExpired = false;
  /** Something that was read is not committed yet, so an answer from it has to wait. */
  isUnapplied = false;
  lastChange: Revision = 0;
  /** Keys that must be read from disk first. */
  #missing: MissingKey[] = [];
  #missingRanges: WantedRange[] = [];
  /** Null unless this evaluation has compared ranges. */
  #compared: ComparedRanges | null = null;

  constructor(
    engine: Engine,
    validator: ValueValidator,
    host: Pick<GroupHost, 'checkClock' | 'clockLag' | 'clusterClocks' | 'groups' | 'wallClock'>,
  ) {
    this.#etcdPartition = etcdPartition(host.groups.length);
    this.indexes = new IndexChanges(engine);
    this.#engine = engine;
    this.#host = host;
    this.#validator = validator;
  }

  /**
   * Shows the state that the group's next entry, with the revision `timestamp`, will find. Keys
   * that have expired by then are absent. `maxCheckSteps` limits the schema checks of all values.
   */
  open(group: Group, timestamp: Revision, fetched: Fetched | null, maxCheckSteps: number): this {
    this.#group = group;
    this.#timestamp = timestamp;
    this.#fetched = fetched;
    this.isUnapplied = false;
    this.#hasExpired = false;
    if (this.#missing.length > 0) this.#missing = [];
    if (this.#missingRanges.length > 0) this.#missingRanges = [];
    this.#compared = null;
    this.etcd = group.partition === this.#etcdPartition ? this.#nativeWrites.open() : null;
    this.#validator.begin(maxCheckSteps, fetched?.checked ?? null);
    this.indexes.open(group, this.#validator.indexes, fetched?.indexRows ?? null);
    return this;
  }

  /** The keys that the last evaluation missed. Later evaluations do not add to the list. */
  takeMissing(): readonly MissingKey[] {
    return this.#missing.splice(0);
  }

  /**
   * The users' keys that an evaluation has not found in memory, and has done without. Null if it has missed nothing.
   */
  unreadUserKeys(): Key[] | null {
    if (this.#missing.length === 0) return null;
    return this.#missing.filter(({ namespace }) => namespace === USER_DATA).map(({ key }) => key);
  }

  takeMissingRanges(): readonly WantedRange[] {
    return this.#missingRanges.splice(0);
  }

  /** The compared ranges that the last evaluation could not check at once, or null. */
  get uncheckedRanges(): readonly ReadRange[] | null {
    return this.#compared?.ends === 'needs-scan' ? this.#compared.ranges : null;
  }

  get term(): number {
    return this.#group!.raft.term;
  }

  get schemaEpoch(): number {
    return this.#validator.epoch;
  }

  get clockLag(): Revision {
    return this.#host.clockLag;
  }

  get clockSteps(): ClockSteps {
    return this.#engine.clockSteps;
  }

  currentClockSteps(): ClockSteps {
    // This runs for each key with an `expiresAt`, so the whole check is left to revisions that are far ahead.
    if (this.#timestamp - this.#host.wallClock > MIN_STEP_MS * REVISIONS_PER_MS) this.#host.checkClock();
    return this.clockSteps;
  }

  retentionStart(revision: Revision): Revision {
    const byPeers = Math.min(this.#host.clusterClocks.upperMedian, revision + MAX_RETENTION_DELAY);
    return Math.max(revision + this.clockLag, byPeers);
  }

  violation(key: Key, value: ValueToStore): CairnError | null {
    return this.#validator.violation(key, value);
  }

  /**
   * The revision of the last write. When a key that was read has expired, it may still exist at
   * that revision. Then this is the timestamp of the evaluation, to which the writer binds the
   * clock before it answers.
   */
  get revision(): Revision {
    return this.#hasExpired ? this.#timestamp : Math.max(this.#group!.lastRevision, 1);
  }

  logRevision(): Revision {
    this.isUnapplied = true;
    return this.#group!.raft.lastRevision;
  }

  readRange(range: WantedRange): RangeRows | NeedsFetch {
    this.isUnapplied = true;
    const found = this.#fetched?.ranges?.find(range, this.#timestamp) ?? null;
    if (found === null) this.#missingRanges.push(range);
    else if (range.isQueue === true && found.isWhole) this.#queues.add(this.#group!, range, found.rows);
    return found ?? 'needs-fetch';
  }

  checkRanges(ranges: readonly ReadRange[]): boolean {
    this.isUnapplied = true;
    const scanned = this.#fetched?.rangeCheck;
    const check = scanned?.isCurrent === true ? scanned : new RangeCheck(this.#group!, this.#engine, ranges);
    const ends = check === scanned || check.tryScan() ? check.result(this.#timestamp) : 'needs-scan';
    this.#compared = { ranges, ends };
    return ends !== 'needs-scan';
  }

  unchangedUntil(range: ReadRange): Revision | null {
    const compared = this.#compared;
    assert(compared !== null && compared.ends !== 'needs-scan', 'this evaluation has checked its ranges');
    if (compared.ends instanceof CairnError) throw compared.ends;
    // A read of the range has raised this clock. Nothing could have changed since a later revision.
    if (range.since > this.#timestamp) {
      const code = range.since > this.#timestamp + MAX_CLOCK_SKEW ? 'invalid_request' : 'unavailable';
      throw new CairnError(
        code,
        `a range is compared with revision ${range.since}, which is in the future; pass the revision of its read`,
      );
    }
    const ends = compared.ends[compared.ranges.indexOf(range)]!;
    if (ends > this.#timestamp) return ends;
    if (ends > 0) this.#hasExpired = true;
    return null;
  }

  readQueue(range: KeyRange): Queue | null {
    this.isUnapplied = true;
    return this.#queues.find(this.#group!, range);
  }

  read(key: Key, namespace: number = USER_DATA): Version | null {
    const group = this.#group!;
    const { bytes, hash } = key;
    this.lastChange = 0;
    if (group.findUnapplied(namespace, key)) {
      this.isUnapplied = true;
      return this.#show(group.foundBytes, group.foundStart, group.foundLength, group.foundRevision);
    }
    // A look-up of a fetched row would keep its block in the cache, at the cost of blocks that the write still needs.
    const found = this.#fetched?.version(namespace, key);
    if (found === null) return null;
    if (found !== undefined) return this.#show(found.record, 0, found.record.length, found.revision);
    const space = spaceOf(group.replicaId, namespace);
    const code = this.#engine.lookup(space, bytes, 0, bytes.length, hash, LATEST);
    if (code === ABSENT) return null;
    if (code !== BLOCKED) {
      const { hit } = this.#engine;
      return this.#show(hit.bytes, hit.start, hit.length, hit.revision);
    }
    this.#missing.push({ key, namespace });
    return NOT_HERE;
  }

  #show(bytes: Uint8Array, recordStart: number, recordLength: number, revision: Revision): Version | null {
    this.lastChange = revision;
    if (!isAbsentAt(bytes, recordStart, this.#timestamp)) return { revision, bytes, recordStart, recordLength };
    if (!isTombstone(bytes, recordStart)) this.#hasExpired = true;
    return null;
  }
}
