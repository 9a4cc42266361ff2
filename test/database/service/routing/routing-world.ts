import { featuresOf, HIGHEST_VERSION } from '../../../../src/base/versions.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ForwardedCalls } from '../../../../src/server/api/forwarded/forwarded-calls.ts';
import { PeerRequests, type Rpc } from '../../../../src/replication/peers/rpc.ts';
import { CALL } from '../../../../src/database/service/routing/routed-call.ts';
import { answerOf } from '../../../replication/peers/response-of.ts';
import type { PartitionLeader, PartitionMap } from '../../../../src/replication/cluster/partition-map.ts';
import { RoutedService, type RoutedServiceOptions } from '../../../../src/database/service/routing/routed-service.ts';
import type { StoredVersion } from '../../../../src/encoding/codec/versions.ts';
import type { LocalService } from '../../../../src/database/service/service.ts';
import type { ReadOptions } from '../../../../src/database/reads/scan.ts';
import type {
  PlainWrite,
  Command,
  Done,
  Outcome as StoreOutcome,
  Put,
} from '../../../../src/database/commands/command.ts';
import type { Condition } from '../../../../src/database/commands/condition.ts';
import { batchAnswer } from '../../../../src/database/commands/batch.ts';
import { hashKey, type Key } from '../../../../src/database/commands/key.ts';
import { Scheduler } from '../../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';
import { DEFAULT_MEMORY_BUDGET_BYTES, MemoryBudget } from '../../../../src/ports/memory-budget.ts';
import {
  batch,
  put,
  putOperation as placedPut,
  remove,
  type PutOptions,
  type Written,
} from '../../../../sim/writing.ts';
import { MemoryStore } from '../memory-service.ts';

export const PARTITIONS = 8;
export const TIMEOUT_MS = 1000;

/** A write that a node has taken. */
export interface Appended {
  readonly node: string;
  readonly key: string;
  readonly value: string;
  /** For a single put. */
  readonly options: Pick<Put, 'contentType' | 'expiry' | 'condition'> | null;
}

export interface Outcome extends Written {
  readonly tookMs: number;
}

/** What becomes of one request between two nodes. */
export type Fate =
  | { readonly kind: 'delivered'; readonly thereMs: number; readonly backMs: number }
  /** Certainly not delivered, and the asking node knows. */
  | { readonly kind: 'unreachable'; readonly afterMs: number }
  /** The asking node can't know whether it was delivered. */
  | { readonly kind: 'lost'; readonly delivered: boolean; readonly afterMs: number }
  /** Delivered, but the answer has these bytes. */
  | { readonly kind: 'garbled'; readonly bytes: Uint8Array };

const PROMPT: Fate = { kind: 'delivered', thereMs: 1, backMs: 1 };

/**
 * Nodes with a RoutedService over a ScriptedService each. The links between them do what a test
 * says.
 */
export class RoutingWorld {
  readonly scheduler: Scheduler;
  readonly clock: SimClock;
  readonly nodes = new Map<string, RoutingNode>();
  /** Who leads each partition; null: nobody. */
  readonly leaders: (string | null)[] = Array.from({ length: PARTITIONS }, () => null);
  readonly appended: Appended[] = [];
  readonly requests: { readonly from: string; readonly to: string; readonly body: Uint8Array }[] = [];
  fate: (from: string, to: string) => Fate = () => PROMPT;
  revision = 1000;

  constructor(seed: number, names: readonly string[], options: WorldOptions = {}) {
    this.scheduler = new Scheduler(new Prng(seed));
    this.clock = new SimClock(this.scheduler);
    for (const name of names) this.nodes.set(name, new RoutingNode(name, this, options));
  }

  node(name: string): RoutingNode {
    return this.nodes.get(name)!;
  }

  /** All nodes know the new leader at once. */
  elect(leader: string | null, partitions: readonly number[] = this.leaders.map((_, i) => i)): void {
    for (const partition of partitions) {
      this.leaders[partition] = leader;
      for (const node of this.nodes.values()) node.known[partition] = leader;
    }
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, 60_000);
  }

  async ask<Question, Answer>(
    from: string,
    rpc: Rpc<Question, Answer>,
    to: string,
    question: Question,
    timeoutMs: number,
  ): Promise<Answer> {
    const body = rpc.request.encode(question);
    this.requests.push({ from, to, body });
    const fate = this.nodes.has(to) ? this.fate(from, to) : ({ kind: 'unreachable', afterMs: 0 } as const);
    // The receiver gets a copy, as from a socket.
    const deliver = async (): Promise<Answer> => {
      const received = { rpc: rpc.number, body: new Uint8Array(body), timeoutMs };
      return answerOf(rpc, await this.node(to).questions.handle(received, from));
    };
    const late = this.#late(timeoutMs);
    switch (fate.kind) {
      case 'delivered': {
        const answer = (async () => {
          await this.scheduler.sleep(fate.thereMs);
          const given = await deliver();
          await this.scheduler.sleep(fate.backMs);
          return given;
        })();
        return await Promise.race([answer, late]);
      }
      case 'unreachable':
        await Promise.race([this.scheduler.sleep(fate.afterMs), late]);
        throw new CairnError('unavailable', `${to} can't be reached`);
      case 'lost':
        if (fate.delivered) void deliver();
        await Promise.race([this.scheduler.sleep(fate.afterMs), late]);
        throw new CairnError('deadline_exceeded', 'the link broke', { extra: { outcome: 'unknown' } });
      case 'garbled':
        void deliver();
        await this.scheduler.sleep(1);
        return rpc.response.decode(fate.bytes);
    }
  }

  #late(timeoutMs: number): Promise<never> {
    const late = (async (): Promise<never> => {
      await this.scheduler.sleep(timeoutMs);
      throw new CairnError('deadline_exceeded', 'no answer in time', { extra: { outcome: 'unknown' } });
    })();
    late.catch(() => undefined);
    return late;
  }
}

export interface WorldOptions {
  readonly routed?: Partial<RoutedServiceOptions>;
}

/** One node: what it knows of the leaders may lag, but it always knows whether it leads itself. */
export class RoutingNode implements PartitionMap {
  readonly name: string;
  readonly known: (string | null)[];
  readonly local: ScriptedService;
  readonly routed: RoutedService;
  readonly questions = new PeerRequests();
  replicas = true;
  /** Whether the node has some state of the partitions, however old. */
  data = true;
  /** Where replicas are; null: where the leader is. */
  holders: readonly string[] | null = null;
  isAlone = false;
  readonly #world: RoutingWorld;

  constructor(name: string, world: RoutingWorld, options: WorldOptions) {
    this.name = name;
    this.#world = world;
    this.known = [...world.leaders];
    this.local = new ScriptedService(name, world);
    const { clock } = world;
    this.routed = new RoutedService({
      local: this.local,
      map: this,
      ask: (rpc, to, question, timeoutMs) => world.ask(name, rpc, to, question, timeoutMs),
      clock,
      requestTimeoutMs: TIMEOUT_MS,
      features: featuresOf(HIGHEST_VERSION),
      ...options.routed,
    });
    const calls = new ForwardedCalls({
      memory: new MemoryBudget(DEFAULT_MEMORY_BUDGET_BYTES, clock),
      local: this.local,
      map: this,
      clock,
      logger: SILENT_LOGGER,
      requestTimeoutMs: TIMEOUT_MS,
    });
    this.questions.serve(CALL, (call, from, timeoutMs) => calls.handle(call, from, timeoutMs));
  }

  leaderOf(partition: number): PartitionLeader | null {
    if (this.#world.leaders[partition] === this.name) return { nodeId: this.name, isLocal: true };
    const nodeId = this.known[partition] ?? null;
    return nodeId === null || nodeId === this.name ? null : { nodeId, isLocal: false };
  }

  isLed(partition: number): boolean {
    return (this.#world.leaders[partition] === this.name ? this.name : this.known[partition]) !== null;
  }

  refused(): void {}

  holdersOf(partition: number): readonly string[] {
    return this.holders ?? (this.known[partition] === null ? [] : [this.known[partition]!]);
  }

  hasReplica(): boolean {
    return this.replicas;
  }

  mayOutlastDamage(): boolean {
    return false;
  }

  hasData(): boolean {
    return this.data;
  }

  put(key: string, value: string, options: PutOptions = {}): Promise<Outcome> {
    const scratch = [Buffer.from(key), Buffer.from(value)] as const;
    return this.#timed(put(this.routed, ...scratch, options), scratch);
  }

  delete(key: string, condition: Condition | null = null): Promise<Outcome> {
    const scratch = Buffer.from(key);
    return this.#timed(remove(this.routed, scratch, condition), [scratch]);
  }

  async batch(operations: readonly PlainWrite[]): Promise<readonly Outcome[]> {
    const startedMs = this.#world.clock.monotonicMs();
    const answer = batch(this.routed, operations);
    for (const operation of operations) if (operation.kind === 'put') operation.value.fill(0x7a);
    const written = await answer;
    return written.map((each) => ({ ...each, tookMs: this.#tookMs(startedMs) }));
  }

  /** Adapters pass scratch memory, so this overwrites it after the call. */
  async #timed(answer: Promise<Written>, scratch: readonly Uint8Array[]): Promise<Outcome> {
    const startedMs = this.#world.clock.monotonicMs();
    for (const bytes of scratch) bytes.fill(0x7a);
    return { ...(await answer), tookMs: this.#tookMs(startedMs) };
  }

  #tookMs(startedMs: number): number {
    return this.#world.clock.monotonicMs() - startedMs;
  }
}

export function keyOf(name: string): Key {
  return hashKey(Buffer.from(name), PARTITIONS);
}

export function partitionOfKey(key: string): number {
  return keyOf(key).partition;
}

/** A key of the partition. */
export function keyIn(partition: number, prefix = 'k'): string {
  for (let i = 0; ; i++) if (partitionOfKey(`${prefix}${i}`) === partition) return `${prefix}${i}`;
}

export function putOperation(key: string, value: string): PlainWrite {
  return placedPut(PARTITIONS, key, value);
}

/** Takes writes when its node leads the partition in that step, and answers `delayMs` later. */
export class ScriptedService extends MemoryStore implements LocalService {
  override readonly nodeId: string;
  delayMs: (partition: number) => number = () => 1;
  /** How long a write waits for its state, as if it came from disk. */
  fetchMs = 0;
  /** Refuses every write with this error. */
  refusal: CairnError | null = null;
  /** Refuses one write with each of these errors. */
  refusals: CairnError[] = [];
  readOptions: ReadOptions | null = null;
  reads = 0;
  readMs = 1;
  /** Whether it can say how old its data may be. */
  isConfirmed = true;
  readonly values = new Map<string, StoredVersion>();
  readonly #world: RoutingWorld;

  constructor(nodeId: string, world: RoutingWorld) {
    super();
    this.nodeId = nodeId;
    this.#world = world;
  }

  override get partitionCount(): number {
    return PARTITIONS;
  }

  override async get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    this.readOptions = options;
    const name = Buffer.from(key.bytes).toString();
    this.reads++;
    await this.#world.scheduler.sleep(this.readMs);
    // Like a replica that knows no leader.
    const isLed = this.#world.leaders[partitionOfKey(name)] !== null;
    if (!isLed && (options.consistency !== 'stale' || !this.isConfirmed))
      throw new CairnError('not_leader', 'nobody leads');
    if (options.consistency === 'stale') options.onStaleness?.(this.stalenessMs);
    return this.values.get(name) ?? null;
  }

  writeNow(partition: number, command: Command, done: Done): CairnError | 'later' | null {
    return this.fetchMs === 0 ? this.write(partition, command, done) : 'later';
  }

  write(partition: number, command: Command, done: Done): CairnError | null {
    const step = (): CairnError | null => {
      const refusal = this.#refusalOf(partition);
      if (refusal !== null) return refusal;
      const outcome = this.#take(command);
      this.#world.scheduler.schedule(this.delayMs(partition), () => done(outcome));
      return null;
    };
    if (this.fetchMs === 0) return step();
    this.#world.scheduler.schedule(this.fetchMs, () => {
      const refusal = step();
      if (refusal !== null) done(refusal);
    });
    return null;
  }

  #refusalOf(partition: number): CairnError | null {
    const isLeader = this.#world.leaders[partition] === this.nodeId;
    return this.refusals.shift() ?? this.refusal ?? (isLeader ? null : new CairnError('not_leader', 'not any more'));
  }

  #take(command: Command): StoreOutcome {
    if (command.kind === 'batch') return batchAnswer(command.operations.map((each) => this.#take(each)));
    if (!('key' in command)) return new CairnError('not_implemented', `this world has no ${command.kind}`);
    const key = Buffer.from(command.key.bytes).toString();
    if (key === 'invalid') return new CairnError('invalid_request', 'so it is');
    if (command.kind === 'delete') return { revision: this.#append(key, 'deleted', null), deleted: true };
    if (command.kind === 'patch') return { revision: this.#append(key, 'patched', null) };
    const { contentType, expiry, condition } = command;
    const value = Buffer.from(command.value).toString();
    return { revision: this.#append(key, value, { contentType, expiry, condition }) };
  }

  #append(key: string, value: string, options: Appended['options']): number {
    this.#world.appended.push({ node: this.nodeId, key, value, options });
    return ++this.#world.revision;
  }
}
