import assert from 'node:assert/strict';
import { Prng } from '../../../sim/prng.ts';
import { decodeConfiguration } from '../../../src/replication/raft/configuration-codec.ts';
import {
  changedConfiguration,
  initialConfiguration,
  type ConfigChange,
} from '../../../src/replication/raft/configuration.ts';
import { MEMBERS_PER_TERM, type Entry, type MemberId } from '../../../src/replication/raft/entry.ts';
import type { ConfigurationAt } from '../../../src/replication/raft/membership.ts';
import type { Message } from '../../../src/replication/raft/message.ts';
import type { HardState } from '../../../src/replication/raft/options.ts';
import type { Ready } from '../../../src/replication/raft/ready.ts';
import { ClusterChecker } from './cluster-checker.ts';
import { MemoryHost, newDisk, type HostEvents, type MachineState, type MemoryHostOptions } from './memory-host.ts';

interface InFlight {
  readonly message: Message;
  readonly data: MachineState | null;
}

type EventName =
  | 'deliver'
  | 'persist'
  | 'tick'
  | 'tickAll'
  | 'propose'
  | 'read'
  | 'crash'
  | 'restart'
  | 'partition'
  | 'heal'
  | 'config'
  | 'transfer'
  | 'hold'
  | 'compact'
  | 'unreachable'
  | 'loseTail'
  | 'wipe'
  | 'leave'
  | 'load'
  | 'pushSnapshot'
  | 'collect';

/**
 * A node whose member was removed, and what it remembers of the group (rule
 * new-directory-new-member).
 */
interface FreeNode {
  readonly nodeId: string;
  readonly hardState: HardState;
}

/** How often each thing happened, to see whether a run did enough. */
export type Counters = Record<string, number>;

const MAX_HOSTS = 9;
const MAX_IN_FLIGHT = 400;

/**
 * A group of replicas in memory under a seeded network, disks whose writes complete late or never,
 * crashes, partitions, membership changes and snapshots. Every seed leaves about half of the faults
 * out. Throws when a promise is broken.
 */
export class RandomCluster {
  readonly counters: Counters = {};
  readonly #prng: Prng;
  readonly #hosts = new Map<MemberId, MemoryHost>();
  readonly #checker = new ClusterChecker(this.#hosts);
  readonly #options: MemoryHostOptions;
  readonly #weights: [EventName, number][];
  readonly #blocked = new Set<string>();
  readonly #dropChance: number;
  readonly #repeatChance: number;
  readonly #reorderChance: number;
  readonly #lazyChance: number;
  #network: InFlight[] = [];
  /** By member: the hold that it was asked for as a leader. */
  readonly #holds = new Map<MemberId, { readonly term: number; readonly revision: number }>();
  /** By member: the leaders whose snapshot it has not installed yet. */
  readonly #streams = new Map<MemberId, MemberId[]>();
  /** Answers that arrive only after the asking member has started again. */
  readonly #late = new Map<MemberId, InFlight[]>();
  /** The last member that lost entries. */
  #damaged: MemberId = 0;
  #freeNodes: FreeNode[] = [];
  /** The newest configuration that is known to be committed. */
  #settledIndex = 0;
  #turn = 1;
  #nextReadToken = 1;
  #proposals = 0;
  #nodes = 0;
  #calm = false;

  constructor(seed: number) {
    const prng = new Prng(seed);
    this.#prng = prng;
    this.#options = {
      electionTicks: prng.between(4, 8),
      firstElectionTicks: prng.between(1, 4),
      heartbeatTicks: prng.between(1, 2),
      maxAppendBytes: prng.pick([40, 120, 1000, 100_000]),
      maxSentMessages: prng.pick([1, 2, 4, 64]),
      maxSentBytes: prng.pick([60, 400, 100_000]),
      maxUncommittedBytes: prng.pick([200, 100_000]),
      maxBytesInMemory: prng.pick([0, 100, Infinity]),
      promotionLag: prng.pick([0, 5]),
    };
    const some = (weight: number): number => (prng.chance(0.5) ? weight : 0);
    this.#weights = [
      ['deliver', 120],
      ['persist', prng.pick([15, 40, 100])],
      ['tick', prng.pick([12, 40])],
      ['tickAll', 5],
      ['propose', prng.pick([4, 15, 40])],
      ['read', some(10)],
      ['crash', some(prng.pick([1, 4]))],
      ['restart', 5],
      ['partition', some(prng.pick([1, 3]))],
      ['heal', prng.pick([1, 4])],
      ['config', some(prng.pick([8, 30]))],
      ['transfer', some(3)],
      ['hold', some(8)],
      ['compact', some(8)],
      ['unreachable', some(2)],
      ['loseTail', prng.pick([0, 0, 1, 3])],
      ['wipe', prng.pick([0, 0, 1])],
      ['leave', some(4)],
      ['load', 30],
      ['pushSnapshot', some(2)],
      ['collect', 60],
    ];
    this.#dropChance = prng.pick([0, 0, 0.02, 0.15]);
    this.#repeatChance = prng.pick([0, 0, 0.05]);
    this.#reorderChance = prng.pick([0, 0.1, 1]);
    this.#lazyChance = prng.pick([0, 0.3, 0.8]);
    const voters = prng.pick([1, 2, 3, 3, 3, 3, 4, 5]);
    const configuration = initialConfiguration(Array.from({ length: voters }, () => `n${++this.#nodes}`));
    for (const { id, nodeId } of configuration.members) {
      const host = this.#add(id, nodeId);
      host.disk.machine = newDisk(configuration).machine;
      host.start();
    }
  }

  run(steps: number): void {
    const total = this.#weights.reduce((sum, [, weight]) => sum + weight, 0);
    for (let i = 0; i < steps; i++) {
      let at = this.#prng.below(total);
      const [name] = this.#weights.find(([, weight]) => (at -= weight) < 0)!;
      this.#event(name);
      this.#checker.check();
      this.#checkHolds();
      if (i % 64 === 0) this.#checker.checkLogs();
    }
    this.#checker.checkLogs();
    this.#heal();
  }

  #add(id: MemberId, nodeId: string, disk = newDisk()): MemoryHost {
    const events: HostEvents = {
      applied: (host, entry, state) => this.#checker.applied(host, entry, state),
      read: (_, read) => {
        this.#count('read answered');
        this.#checker.read(read);
      },
      repaired: (host, byAnswer) => {
        this.#count(byAnswer ? 'repaired by an answer' : 'repaired');
        this.#checker.repaired(host);
      },
      refused: (_, token) => {
        this.#count('read refused');
        this.#checker.refused(token);
      },
    };
    const host = new MemoryHost(
      id,
      nodeId,
      disk,
      this.#options,
      (bound) => this.#prng.below(bound),
      // Even, as the tokens of reads are odd. So no token comes twice.
      () => this.#turn * 2,
      events,
    );
    host.loadsAtOnce = false;
    this.#hosts.set(id, host);
    return host;
  }

  #count(name: string): void {
    this.counters[name] = (this.counters[name] ?? 0) + 1;
  }

  #alive(): MemoryHost[] {
    return [...this.#hosts.values()].filter(({ alive }) => alive);
  }

  /** Running or not, but not gone. */
  #present(): MemoryHost[] {
    return [...this.#hosts.values()].filter(({ gone }) => !gone);
  }

  #event(name: EventName): void {
    const alive = this.#alive();
    if (name === 'deliver') {
      this.#deliver();
      return;
    }
    if (name === 'restart') {
      const dead = this.#present().filter((host) => !host.alive);
      if (dead.length === 0) return;
      const host = this.#prng.pick(dead);
      host.start();
      this.#checker.restarted(host);
      for (const item of this.#late.get(host.id) ?? []) this.#network.unshift(item);
      this.#late.delete(host.id);
      this.#count('restart');
      return;
    }
    if (name === 'tickAll') {
      for (const host of alive) this.#tick(host);
      return;
    }
    if (name === 'partition') this.#partition();
    if (name === 'heal') this.#blocked.clear();
    if (alive.length === 0 || name === 'partition' || name === 'heal') return;
    const host = this.#prng.pick(alive);
    this.#act(name, host);
    if (host.alive && !this.#prng.chance(this.#lazyChance)) this.#collect(host);
  }

  #act(name: EventName, host: MemoryHost): void {
    const { raft } = host;
    switch (name) {
      case 'persist':
        if (host.writes.length > 0) {
          this.#persist(host);
        }
        break;
      case 'tick':
        this.#tick(host);
        break;
      case 'propose':
        this.#propose(this.#leader() ?? host);
        break;
      case 'read':
        this.#read(this.#prng.chance(0.5) ? (this.#leader() ?? host) : host);
        break;
      case 'crash':
        this.#crash(host);
        this.#count('crash');
        break;
      case 'config':
        this.#changeMembers(this.#leader() ?? host);
        break;
      case 'transfer': {
        const leader = this.#leader() ?? host;
        if (leader.raft.transferLeadership(this.#prng.pick([...this.#hosts.keys()])) === null) this.#count('transfer');
        break;
      }
      case 'hold':
        this.#hold(this.#leader() ?? host);
        break;
      case 'compact':
        host.flush();
        if (this.#prng.chance(0.7)) host.compact(raft.appliedIndex - this.#prng.pick([0, 0, 2, 5]));
        break;
      case 'unreachable':
        raft.reportUnreachable(this.#prng.pick([...this.#hosts.keys()]));
        break;
      case 'pushSnapshot':
        // As from a stream that the leader has given up.
        if (raft.role === 'leader') this.#stream(host, this.#prng.pick([...this.#hosts.keys()]));
        break;
      case 'loseTail':
        this.#loseTail(host);
        break;
      case 'wipe':
        this.#wipe(host);
        break;
      case 'leave':
        this.#leave();
        break;
      case 'load':
        if (host.loads.length > 0) host.answerLoad();
        break;
      default:
        break;
    }
  }

  #persist(host: MemoryHost): void {
    const installs = host.writes[0]!.request.snapshot !== null;
    host.persistNext();
    if (!installs) return;
    this.#count('snapshot installed');
    this.#endStreams(host);
  }

  #crash(host: MemoryHost): void {
    host.crash(this.#prng.pick([0, 0, 1, 2, 9]), this.#prng.pick([-1, -1, 0, 1, 2]));
    this.#endStreams(host);
  }

  #endStreams(host: MemoryHost): void {
    for (const from of this.#streams.get(host.id) ?? []) this.#reportSnapshot(from, host.id);
    this.#streams.delete(host.id);
  }

  #tick(host: MemoryHost): void {
    host.clock += this.#prng.below(3);
    host.raft.tick();
    this.#checker.ticked(host, this.#options.electionTicks!);
    if (host.raft.hasReady && this.#prng.chance(0.5)) this.#collect(host);
  }

  /** Any member that believes to lead, also a deposed one. */
  #leader(): MemoryHost | undefined {
    const leaders = this.#alive().filter(({ raft }) => raft.role === 'leader');
    return leaders.length === 0 ? undefined : this.#prng.pick(leaders);
  }

  #propose(host: MemoryHost): void {
    const data = new TextEncoder().encode(`${++this.#proposals}`);
    if (typeof host.propose(data) !== 'string') this.#count('proposal');
  }

  #read(host: MemoryHost): void {
    const token = this.#nextReadToken;
    this.#nextReadToken += 2;
    this.#checker.asked(host.id, token);
    if (!host.raft.readIndex(token)) this.#checker.refused(token);
  }

  /**
   * Holds commits back as a scan does: first at an instant that no entry is above, perhaps then at
   * a later one. In the end the hold is released.
   */
  #hold(host: MemoryHost): void {
    const { raft, id } = host;
    const held = this.#holds.get(id);
    if (held !== undefined && held.term === raft.term && raft.role === 'leader' && this.#prng.chance(0.5)) {
      this.#holds.delete(id);
      raft.setCommitFence(Infinity);
      this.#count('hold ended');
      return;
    }
    const least = held?.term === raft.term ? held.revision : raft.latestTimestamp;
    const revision = least + this.#prng.pick([0, 0, 3]);
    if (!raft.setCommitFence(revision)) return;
    this.#holds.set(id, { term: raft.term, revision });
    this.#count('hold');
  }

  #checkHolds(): void {
    for (const [id, { term, revision }] of this.#holds) {
      const { raft, alive } = this.#hosts.get(id)!;
      if (!alive || raft.role !== 'leader' || raft.term !== term) this.#holds.delete(id);
      else {
        const next = raft.commitIndex;
        const last = next > raft.appliedIndex ? raft.entry(next).revision : 0;
        assert.ok(last <= revision, `leader ${id} holds back what is above ${revision}, and committed ${last}`);
      }
    }
  }

  #endHolds(): void {
    for (const [id, { term }] of this.#holds) {
      const { raft } = this.#hosts.get(id)!;
      if (raft.role === 'leader' && raft.term === term) raft.setCommitFence(Infinity);
    }
    this.#holds.clear();
  }

  #changeMembers(host: MemoryHost): void {
    const { raft } = host;
    const { configuration } = raft;
    const voters = configuration.members.filter(({ incoming }) => incoming === 'voter').map(({ id }) => id);
    const learners = configuration.members.filter(({ incoming }) => incoming === 'learner').map(({ id }) => id);
    const change: { -readonly [K in keyof ConfigChange]: ConfigChange[K] } = {};
    const some = (from: MemberId[]): MemberId[] => from.filter(() => this.#prng.chance(0.4));
    if (learners.length > 0 && this.#prng.chance(0.7)) change.promote = some(learners);
    const isGone = (id: MemberId): boolean => this.#hosts.get(id)!.gone;
    if (voters.some(isGone)) change.remove = voters.filter(isGone);
    else if (voters.length > 3 || this.#prng.chance(0.3)) {
      const leaving = some(voters);
      if (this.#prng.chance(0.5)) change.remove = leaving;
      else change.demote = leaving;
    }
    const free = this.#prng.chance(0.7) ? this.#freeNodes[0] : undefined;
    const nodeId = free?.nodeId ?? `n${this.#nodes + 1}`;
    if (this.#present().length < MAX_HOSTS && this.#prng.chance(0.5))
      change.addLearners = [{ nodeId, incarnation: '' }];
    const next = changedConfiguration(configuration, change, MEMBERS_PER_TERM * (raft.term + 1));
    if (
      next !== null &&
      !this.#knowsUnfit(host) &&
      !this.#canDecide([{ index: 0, configuration: next }], this.#unfit())
    )
      return;
    const stale = this.#prng.chance(0.1) ? 1 : 0;
    const settled =
      raft.committedInTerm && !configuration.joint && raft.configurationIndex <= raft.commitIndex && stale === 0;
    const result = raft.proposeConfig(change, raft.configurationIndex - stale);
    if (typeof result === 'string') {
      this.#count(`change ${result}`);
      return;
    }
    assert.ok(settled, `member ${host.id} takes a change while nothing else is in flight`);
    this.#countChange(host, change);
    for (const id of result.added) this.#join(id, nodeId);
  }

  #countChange({ raft }: MemoryHost, { promote = [], remove = [] }: ConfigChange): void {
    this.#count(raft.configuration.joint ? 'joint change' : 'learner change');
    if (promote.length > 0 && remove.length > 0) this.#count('promotion together with a removal');
    if (this.#unfit().size > 0) this.#count('change while a member can not vote');
  }

  /**
   * Adds the member on a new node, or on one that had a member before and still knows term and
   * vote.
   */
  #join(id: MemberId, nodeId: string): void {
    const disk = newDisk();
    const free = this.#freeNodes.find((node) => node.nodeId === nodeId);
    if (free === undefined) this.#nodes++;
    else {
      this.#freeNodes = this.#freeNodes.filter((node) => node !== free);
      disk.hardState = { ...free.hardState, commit: 0 };
      this.#count('node returned under a new id');
    }
    this.#add(id, nodeId, disk);
  }

  /** Members that can't vote, for a while or for ever. */
  #unfit(): Set<MemberId> {
    const unfit = [...this.#hosts.values()].filter(({ disk, gone }) => gone || disk.repairIndex > 0);
    return new Set(unfit.map(({ id }) => id));
  }

  /**
   * Whether the leader knows all unfit members. Before that it can't refuse a change because of
   * them.
   */
  #knowsUnfit({ raft }: MemoryHost): boolean {
    const known = new Set(raft.progress.filter(({ repairing }) => repairing).map(({ id }) => id));
    return [...this.#unfit()].every((id) => known.has(id) || !raft.configuration.has(id));
  }

  /** Whether each configuration has a majority without the unfit members. */
  #canDecide(configurations: readonly ConfigurationAt[], unfit: ReadonlySet<MemberId>): boolean {
    return configurations.every(({ configuration: { voters, outgoingVoters } }) =>
      [voters, outgoingVoters].every(
        (half) => half.length === 0 || half.filter((id) => !unfit.has(id)).length * 2 > half.length,
      ),
    );
  }

  /** All configurations that are in force or may still be: on disks, in memory and on their way. */
  #configurations(): ConfigurationAt[] {
    const found: ConfigurationAt[] = [];
    const take = (entries: readonly Entry[]): void => {
      for (const { kind, index, data } of entries) {
        if (kind === 'config') found.push({ index, configuration: decodeConfiguration(data) });
      }
    };
    for (const { raft, disk, writes, gone } of this.#hosts.values()) {
      this.#settledIndex = Math.max(this.#settledIndex, raft.configurationAt(raft.commitIndex)?.index ?? 0);
      if (gone) continue;
      found.push({ index: raft.configurationIndex, configuration: raft.configuration }, disk.machine.configuration);
      take(disk.log);
      for (const { entries } of writes) take(entries);
    }
    for (const { message } of this.#network) {
      if (message.type === 'append') take(message.entries);
      if (message.type !== 'snapshot') continue;
      const { configIndex: index, configuration } = message.snapshot;
      found.push({ index, configuration });
    }
    return found.filter(({ index, configuration }) => index >= this.#settledIndex && configuration.members.length > 0);
  }

  /** Whether the group can do without this member too. */
  #canSpare({ id }: MemoryHost): boolean {
    return this.#canDecide(this.#configurations(), this.#unfit().add(id));
  }

  /** Entries that were durable, and may have been acknowledged, can't be read any more. */
  #loseTail(host: MemoryHost): void {
    // Often the same member again, so that answers to its earlier questions are still on their way.
    const again = this.#hosts.get(this.#damaged);
    if (again?.gone === false && this.#prng.chance(0.7)) host = again;
    if (!this.#canSpare(host)) return;
    this.#crash(host);
    const { disk } = host;
    const last = disk.log.at(-1)?.index ?? 0;
    if (last <= disk.machine.index) return;
    const keep = this.#prng.between(disk.machine.index, last - 1);
    // After several damaged records a start knows only how many entries they can have held.
    if (this.#prng.chance(0.5)) host.loseAbove(keep, last - keep + this.#prng.pick([0, 0, 1, 50]));
    else host.loseAbove(keep, last - keep, this.#prng.between(keep + 2, last + 1));
    this.#damaged = host.id;
    this.#count('lost tail');
  }

  /** Destroys the disk. The member never returns, but its node does, with an empty disk. */
  #wipe(host: MemoryHost): void {
    if (!this.#canSpare(host)) return;
    this.#end(host, { term: 0, vote: 0, commit: 0 });
    this.#count('lost disk');
  }

  /** A node whose member was removed for certain drops its data. */
  #leave(): void {
    const configurations = this.#configurations();
    const host = this.#present().find(({ id }) => !configurations.some(({ configuration }) => configuration.has(id)));
    if (host === undefined) return;
    this.#end(host, host.disk.hardState);
    this.#count('left');
  }

  #end(host: MemoryHost, hardState: HardState): void {
    if (host.alive) this.#crash(host);
    host.gone = true;
    this.#checker.left(host.id);
    this.#freeNodes.push({ nodeId: host.nodeId, hardState });
  }

  #partition(): void {
    this.#count('partition');
    this.#blocked.clear();
    const ids = [...this.#hosts.keys()];
    const side = new Set(ids.filter(() => this.#prng.chance(0.5)));
    const oneWay = this.#prng.chance(0.3);
    for (const a of ids) {
      for (const b of ids) {
        if (side.has(a) && !side.has(b)) {
          this.#blocked.add(`${a}>${b}`);
          if (!oneWay) this.#blocked.add(`${b}>${a}`);
        }
      }
    }
  }

  #collect(host: MemoryHost): Ready['snapshotVerdicts'] {
    const ready = host.collect();
    this.#turn++;
    if (ready.softState?.role === 'leader') this.#count('election');
    for (const { verdict } of ready.snapshotVerdicts) this.#count(`snapshot ${verdict}`);
    if ((ready.persist?.truncateFrom ?? 0) > 0) this.#count('truncation');
    if (ready.loads.length > 0) this.#count('load');
    this.#checker.collected(host, ready);
    for (const message of ready.messages) {
      this.#checker.sent(host, message);
      this.#post({ message, data: null });
    }
    for (const member of host.snapshotsTo.splice(0)) this.#stream(host, member);
    return ready.snapshotVerdicts;
  }

  #stream(host: MemoryHost, member: MemberId): void {
    this.#count('snapshot streamed');
    const { raft } = host;
    assert.equal(raft.role, 'leader', `member ${host.id} leads when its core asks for a snapshot`);
    if (!this.#calm && this.#prng.chance(0.2)) {
      raft.reportSnapshot(member);
      return;
    }
    const snapshot = host.snapshotMeta();
    const message = {
      type: 'snapshot',
      group: 7,
      from: host.id,
      to: member,
      term: raft.term,
      snapshot,
    } as const;
    this.#post({ message, data: host.machine });
  }

  #post(item: InFlight): void {
    if (!this.#calm) {
      if (this.#prng.chance(this.#repeatChance)) this.#network.push(item);
      if (item.message.type === 'repair_reply' && this.#prng.chance(0.5)) {
        this.#late.set(item.message.to, [...(this.#late.get(item.message.to) ?? []), item]);
        if (this.#prng.chance(0.5)) return;
      }
      if (this.#network.length > MAX_IN_FLIGHT) {
        this.#lose(this.#network.splice(this.#prng.below(this.#network.length), 1)[0]!);
      }
      // Messages from before a partition may still arrive.
      if (this.#prng.chance(this.#dropChance) || this.#blocked.has(`${item.message.from}>${item.message.to}`)) {
        this.#lose(item);
        return;
      }
    }
    this.#network.push(item);
  }

  /** The sender of a snapshot notices when the stream breaks. */
  #lose({ message }: InFlight): void {
    if (message.type === 'snapshot') this.#reportSnapshot(message.from, message.to);
  }

  #deliver(): void {
    if (this.#network.length === 0) return;
    const at = !this.#calm && this.#prng.chance(this.#reorderChance) ? this.#prng.below(this.#network.length) : 0;
    const { message, data } = this.#network.splice(at, 1)[0]!;
    const target = this.#hosts.get(message.to);
    if (target === undefined || !target.alive) {
      this.#lose({ message, data });
      return;
    }
    if (message.type === 'snapshot') {
      target.receive(message, data!);
      const verdicts = this.#collect(target);
      if (verdicts.every(({ verdict }) => verdict !== 'install')) this.#reportSnapshot(message.from, message.to);
      else this.#streams.set(target.id, [...(this.#streams.get(target.id) ?? []), message.from]);
    } else target.raft.step(message);
    this.#checker.delivered(target, message);
    if (!this.#prng.chance(this.#lazyChance)) this.#collect(target);
  }

  #reportSnapshot(from: MemberId, to: MemberId): void {
    const sender = this.#hosts.get(from);
    if (sender?.alive === true) sender.raft.reportSnapshot(to);
  }

  /**
   * Ends all faults. The group must then elect a leader, finish changes, take a write, bring it to
   * all members, and end repairs.
   */
  #heal(): void {
    this.#calm = true;
    this.#endHolds();
    this.#blocked.clear();
    for (const host of this.#present()) {
      host.loadsAtOnce = true;
      if (host.alive) continue;
      host.start();
      this.#checker.restarted(host);
    }
    let proposed: { index: number; term: number } | null = null;
    for (let round = 0; round < 300; round++) {
      this.#calmRound();
      const leader = this.#leader();
      if (leader === undefined) continue;
      if (proposed === null || leader.raft.term !== proposed.term) {
        const entry = leader.propose(new TextEncoder().encode('healed'));
        proposed = typeof entry === 'string' ? null : entry;
      } else if (this.#isWhole(leader, proposed.index)) {
        // Members that were removed give up on their reads in time.
        for (let i = 0; i < 20; i++) this.#calmRound();
        this.#checker.checkLogs();
        this.#checker.allReadsAnswered();
        return;
      }
    }
    assert.fail(`no progress after the faults ended: ${this.describe()}`);
  }

  #calmRound(): void {
    for (const host of this.#present()) this.#tick(host);
    this.#settle();
    this.#checker.check();
  }

  #settle(): void {
    for (let i = 0; i < 20; i++) {
      for (const host of this.#present()) {
        this.#collect(host);
        while (host.writes.length > 0) this.#persist(host);
        this.#checker.check();
        this.#collect(host);
      }
      for (let budget = 600; this.#network.length > 0 && budget > 0; budget--) {
        this.#deliver();
        this.#checker.check();
      }
    }
  }

  #isWhole(leader: MemoryHost, index: number): boolean {
    const { configuration, configurationIndex } = leader.raft;
    if (configuration.joint || configurationIndex > leader.raft.commitIndex) return false;
    return configuration.members.every(({ id }) => {
      const host = this.#hosts.get(id);
      return host !== undefined && (host.gone || (host.machine.index >= index && !host.raft.repairing));
    });
  }

  describe(): string {
    return [...this.#hosts.values()]
      .map(({ id, raft, machine, alive, gone }) => {
        const { voters, outgoingVoters, joint } = raft.configuration;
        const members = `${voters.join(',')}${joint ? `&${outgoingVoters.join(',')}` : ''}@${raft.configurationIndex}`;
        return (
          `\n  ${id}${gone ? ' gone' : alive ? '' : ' down'} ${raft.role} term ${raft.term} leader ${raft.leader} last ${raft.termAt(raft.lastIndex)}/${raft.lastIndex}` +
          ` durable ${raft.durableIndex} commit ${raft.commitIndex} applied ${machine.index} base ${raft.baseIndex} voters ${members}` +
          `${raft.repairing ? ' repairing' : ''} ${raft.progress.map((p) => `${p.id}:${p.state}:${p.match}`).join(' ')}`
        );
      })
      .join('');
  }
}
