import assert from 'node:assert/strict';
import { encodeConfiguration } from '../../../src/replication/raft/configuration-codec.ts';
import { NO_CONFIGURATION, type Configuration } from '../../../src/replication/raft/configuration.ts';
import type { Entry, MemberId } from '../../../src/replication/raft/entry.ts';
import type { ConfigurationAt } from '../../../src/replication/raft/membership.ts';
import type { Message, SnapshotMeta } from '../../../src/replication/raft/message.ts';
import {
  DEFAULT_RAFT_OPTIONS,
  type HardState,
  type RaftEnvironment,
  type RaftOptions,
} from '../../../src/replication/raft/options.ts';
import { Raft } from '../../../src/replication/raft/raft.ts';
import { UncommittedBytes } from '../../../src/replication/raft/uncommitted-bytes.ts';
import type { TermRun } from '../../../src/replication/raft/raft-log.ts';
import type { LoadRequest, PersistRequest, ReadState, Ready } from '../../../src/replication/raft/ready.ts';

export const GROUP = 7;

/** The state machine after an index. The digest tells whether two of them saw the same entries. */
export interface MachineState {
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  readonly digest: number;
  readonly configuration: ConfigurationAt;
}

/** What survives a crash. */
export interface MemoryDisk {
  hardState: HardState;
  /** The last entry before the log. */
  base: { index: number; term: number; revision: number };
  log: Entry[];
  machine: MachineState;
  clock: number;
  repairIndex: number;
  repairTerm: number;
  /** Readable entries behind damaged ones. */
  tailBehindDamage: readonly Entry[];
  /** Entries that it may have acknowledged and has lost. */
  lost: readonly Entry[];
}

interface Write {
  readonly request: PersistRequest;
  readonly entries: readonly Entry[];
  /** The data of the snapshot that it installs. */
  readonly data: MachineState | null;
}

export interface HostEvents {
  /** An entry reaches a state machine. */
  applied?(host: MemoryHost, entry: Entry, state: MachineState): void;
  read?(host: MemoryHost, read: ReadState): void;
  refused?(host: MemoryHost, token: number): void;
  /** `byAnswer`: the repair ended only because of the leader's answer. */
  repaired?(host: MemoryHost, byAnswer: boolean): void;
}

export function newDisk(configuration: Configuration = NO_CONFIGURATION): MemoryDisk {
  return {
    hardState: { term: 0, vote: 0, commit: 0 },
    base: { index: 0, term: 0, revision: 0 },
    log: [],
    machine: { index: 0, term: 0, revision: 0, digest: 0, configuration: { index: 0, configuration } },
    clock: 0,
    repairIndex: 0,
    repairTerm: 0,
    tailBehindDamage: [],
    lost: [],
  };
}

export function mix(digest: number, entry: Entry): number {
  let hash = Math.imul(digest ^ entry.term, 0x9e3779b1) ^ entry.index;
  hash = Math.imul(hash ^ entry.revision, 0x85ebca77);
  for (const byte of entry.data) hash = Math.imul(hash ^ byte, 0xc2b2ae3d) ^ (hash >>> 13);
  return hash >>> 0;
}

export interface MemoryHostOptions extends Partial<RaftOptions> {
  /** For this host alone. Infinity by default. */
  readonly maxUncommittedBytes?: number;
}

/** A replica with disk and state machine in memory. Its writes complete when the test says so. */
export class MemoryHost {
  readonly id: MemberId;
  readonly nodeId: string;
  readonly disk: MemoryDisk;
  readonly events: HostEvents;
  readonly writes: Write[] = [];
  raft!: Raft;
  uncommitted!: UncommittedBytes;
  machine!: MachineState;
  alive = true;
  /** Its disk is destroyed, or it was removed and its data were dropped. */
  gone = false;
  /** Whether loads are answered in the same step. Otherwise `answerLoad` does it. */
  loadsAtOnce = true;
  loads: LoadRequest[] = [];
  /** Its clock, which the test moves. */
  clock: number;
  /** The highest instant that others rely on, or that an entry has. */
  promised = 0;
  snapshotsTo: MemberId[] = [];
  #startTerm = 0;
  /** Data of received snapshots, by index and term. */
  readonly #received = new Map<string, MachineState>();
  readonly #options: MemoryHostOptions;
  readonly #random: (bound: number) => number;
  readonly #readToken: () => number;

  constructor(
    id: MemberId,
    nodeId: string,
    disk: MemoryDisk,
    options: MemoryHostOptions,
    random: (bound: number) => number,
    readToken: () => number,
    events: HostEvents = {},
  ) {
    this.id = id;
    this.nodeId = nodeId;
    this.disk = disk;
    this.events = events;
    this.clock = disk.clock;
    this.#options = options;
    this.#random = random;
    this.#readToken = readToken;
    this.start();
  }

  start(): void {
    const { hardState, base, log, machine, repairIndex, repairTerm, tailBehindDamage } = this.disk;
    this.alive = true;
    this.#startTerm = hardState.term;
    this.writes.length = 0;
    this.snapshotsTo = [];
    this.loads = [];
    this.machine = machine;
    this.clock = Math.max(this.disk.clock, machine.revision, ...log.map(({ revision }) => revision));
    this.promised = this.clock;
    const inMemory = log.filter(({ index }) => index > machine.index);
    const onDisk = log.filter(({ index }) => index <= machine.index);
    this.uncommitted = new UncommittedBytes(this.#options.maxUncommittedBytes ?? Infinity);
    const environment: RaftEnvironment = {
      random: this.#random,
      clock: () => Math.max(this.clock, this.promised),
      promisedClock: () => this.promised,
      wallClock: () => this.clock,
      durableClock: () => this.disk.clock,
      raiseClock: (instant) => (this.promised = Math.max(this.promised, instant)),
      nextRevision: (above) => (this.promised = Math.max(this.clock, this.promised, above) + 1),
      readToken: this.#readToken,
      uncommitted: this.uncommitted,
    };
    this.raft = new Raft(
      {
        group: GROUP,
        id: this.id,
        hardState,
        log: {
          baseIndex: base.index,
          baseTerm: base.term,
          runs: runsOf(onDisk),
          revision: onDisk.at(-1)?.revision ?? base.revision,
          entries: inMemory,
        },
        appliedIndex: machine.index,
        configuration: machine.configuration,
        repairIndex,
        repairTerm,
        tailBehindDamage,
      },
      environment,
      { ...DEFAULT_RAFT_OPTIONS, ...this.#options },
    );
  }

  /**
   * Ends the replica. Of the writes in progress, the oldest `whole` ones survive, and the first
   * `entries` entries of the next one: the log keeps its order, and only entries are atomic.
   */
  crash(whole = 0, entries = -1): void {
    for (let i = 0; i < whole && this.writes.length > 0; i++) this.writeNext();
    const [torn] = this.writes;
    if (torn !== undefined && entries >= 0) {
      // Only a new entry truncates the log.
      this.writes[0] = {
        ...torn,
        entries: torn.entries.slice(0, entries),
        request: { ...torn.request, truncateFrom: 0 },
      };
      this.writeNext();
    }
    this.alive = false;
    this.writes.length = 0;
    this.#received.clear();
  }

  propose(data: Uint8Array): ReturnType<Raft['propose']> {
    const revision = Math.max(this.clock, this.promised, this.raft.lastRevision) + 1;
    const result = this.raft.propose(revision, data);
    if (typeof result !== 'string') this.promised = revision;
    return result;
  }

  /** Does what the core asks for, except that messages are returned and writes wait. */
  collect(): Ready {
    const ready = this.raft.ready();
    this.#noteRepaired();
    const { persist, committed } = ready;
    if (persist !== null) {
      const { entries, snapshot } = persist;
      const copies: Entry[] = [];
      for (let i = entries?.from ?? 1; i <= (entries?.to ?? 0); i++) copies.push(this.raft.entry(i));
      const data = snapshot === null ? null : this.#received.get(keyOf(snapshot))!;
      assert.ok(data !== undefined);
      this.writes.push({ request: persist, entries: copies, data });
    }
    if (committed !== null) {
      for (let i = committed.from; i <= committed.to; i++) this.#apply(this.raft.entry(i));
      this.raft.applied(committed.to);
    }
    this.loads.push(...ready.loads);
    if (this.loadsAtOnce) while (this.loads.length > 0) this.answerLoad();
    for (const member of ready.snapshotsTo) this.snapshotsTo.push(member);
    for (const read of ready.reads) this.events.read?.(this, read);
    for (const token of ready.refusedReads) this.events.refused?.(this, token);
    return ready;
  }

  #apply(entry: Entry): void {
    assert.equal(entry.index, this.machine.index + 1, 'entries are applied in order');
    this.machine = {
      index: entry.index,
      term: entry.term,
      revision: entry.revision,
      digest: mix(this.machine.digest, entry),
      configuration: this.raft.configurationAt(entry.index)!,
    };
    this.events.applied?.(this, entry, this.machine);
  }

  /** Answers the oldest load from what the disk holds now. */
  answerLoad(): void {
    const { follower, from, to, maxBytes } = this.loads.shift()!;
    if (from <= this.disk.base.index) {
      this.raft.entriesLoaded(follower, from, null);
      return;
    }
    const entries: Entry[] = [];
    let bytes = 0;
    for (const entry of this.disk.log) {
      if (entry.index < from || entry.index > to) continue;
      bytes += entry.data.length;
      if (entries.length > 0 && bytes > maxBytes) break;
      entries.push(entry);
    }
    this.raft.entriesLoaded(follower, from, entries);
  }

  /**
   * Damages the log, which now ends at `index`. The start knows that at most `most` entries are
   * lost. From `readableFrom` on the entries can be read again.
   */
  loseAbove(index: number, most: number, readableFrom = Infinity): void {
    const { disk } = this;
    const last = disk.log.at(-1)!;
    const lastTerm = last.index === index + most ? last.term : disk.hardState.term;
    const before = disk.repairIndex > 0 ? disk.lost : [];
    disk.lost = [...before, ...disk.log.filter((entry) => entry.index > index)];
    disk.tailBehindDamage = disk.log.filter((entry) => entry.index >= readableFrom);
    disk.log = disk.log.filter((entry) => entry.index <= index);
    disk.repairIndex = Math.max(disk.repairIndex, index + most);
    disk.repairTerm = Math.max(disk.repairTerm, lastTerm);
  }

  /** Drops the entries above `index` from the disk, and leaves no trace of them. */
  forgetAbove(index: number): void {
    const { disk } = this;
    disk.log = disk.log.filter((entry) => entry.index <= index);
    disk.hardState = { ...disk.hardState, commit: Math.min(disk.hardState.commit, index) };
  }

  /** The oldest write becomes durable; its sequence is returned, to tell the core now or later. */
  writeNext(): number {
    const { request, entries, data } = this.writes.shift()!;
    const { disk } = this;
    if (request.snapshot !== null) {
      disk.base = request.snapshot;
      disk.log = [];
      disk.machine = data!;
    }
    if (request.hardState !== null) disk.hardState = request.hardState;
    if (request.truncateFrom > 0) disk.log = disk.log.filter(({ index }) => index < request.truncateFrom);
    for (const entry of entries) {
      // As in the real log, a later entry replaces all entries from its index on.
      disk.log.length = Math.max(0, Math.min(disk.log.length, entry.index - disk.base.index - 1));
      disk.log.push(entry);
    }
    disk.clock = Math.max(disk.clock, request.clockBound, ...entries.map(({ revision }) => revision));
    return request.sequence;
  }

  /** Completes the oldest write. */
  persistNext(): void {
    const { snapshot } = this.writes[0]!.request;
    const data = this.writes[0]!.data;
    const sequence = this.writeNext();
    this.raft.persisted(sequence);
    if (snapshot !== null && data !== null) {
      this.machine = data;
      this.raft.applied(snapshot.index);
    }
    this.#noteRepaired();
  }

  #noteRepaired(): void {
    const { disk, raft, events } = this;
    if (raft.repairing || disk.repairIndex === 0) return;
    const byAnswer = raft.durableIndex < disk.repairIndex && raft.termAt(raft.durableIndex) <= this.#startTerm;
    disk.repairIndex = 0;
    disk.repairTerm = 0;
    disk.tailBehindDamage = [];
    events.repaired?.(this, byAnswer);
    disk.lost = [];
  }

  /** The state machine's data up to now is durable. */
  flush(): void {
    if (this.machine.index > this.disk.machine.index) this.disk.machine = this.machine;
  }

  compact(index: number): void {
    const { disk } = this;
    const limit = Math.min(index, disk.machine.index, this.raft.appliedIndex, this.raft.durableIndex);
    if (limit <= disk.base.index) return;
    const last = disk.log.find((entry) => entry.index === limit)!;
    disk.base = { index: limit, term: last.term, revision: last.revision };
    disk.log = disk.log.filter((entry) => entry.index > limit);
    this.raft.compact(limit);
  }

  snapshotMeta(): SnapshotMeta {
    const { index, term, revision, configuration } = this.machine;
    return {
      index,
      term,
      revision,
      configuration: configuration.configuration,
      configIndex: configuration.index,
      floor: 0,
    };
  }

  /** The data of a snapshot have arrived, with this message. */
  receive(message: Message & { type: 'snapshot' }, data: MachineState): void {
    this.#received.set(keyOf(message.snapshot), data);
    this.raft.step(message);
  }
}

function keyOf({ index, term }: SnapshotMeta): string {
  return `${index}@${term}`;
}

function runsOf(entries: readonly Entry[]): TermRun[] {
  return entries.map(({ index, term }) => ({ lastIndex: index, term }));
}

/** Whether a disk holds an entry, in its log or below it. */
export function diskHolds(disk: MemoryDisk, index: number, term: number): boolean {
  if (index <= disk.base.index) return true;
  return disk.log[index - disk.base.index - 1]?.term === term;
}

export function sameConfiguration(a: Configuration, b: Configuration): boolean {
  return Buffer.compare(encodeConfiguration(a), encodeConfiguration(b)) === 0;
}
