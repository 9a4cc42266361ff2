// A change that orders one kind of conflict can slow down or starve transactions that merely look like that kind. No
// checker of safety notices this, because nothing wrong is stored.
//
// So this table lists who reads a range and who writes into it. Each shape runs without faults, with and without a hot
// key and a hash tag. Its progress is measured in simulated time, against a transaction that runs alone (rule
// only-rivals-wait).

import { CairnError } from '../../src/base/errors.ts';
import { prefixRange } from '../../src/base/key-ranges.ts';
import type { Txn, TxnOperation } from '../../src/database/commands/command.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import { rangeCompareOf } from '../../src/database/commands/range-compare.ts';
import type { Service } from '../../src/database/service/service.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { named, putOperation, write } from '../writing.ts';
import type { SimCluster } from './sim-cluster.ts';
import { keyIn } from './zones/key-in.ts';

const CLIENTS = 18;
/** The times below count in *turns*. A turn is the time of one transaction that runs alone. */
const WARM_UP_TURNS = 3;
const MEASURED_TURNS = 10;

/** What one client does again and again. */
interface Role {
  /** The name of the range that the client reads. */
  readonly range: string;
  /** The transaction puts its new key into the range, instead of outside. */
  readonly writesInside: boolean;
  /** The transaction also reads the key of the range that ends with this text. */
  readonly item?: string;
  /** The transaction also increments this key. */
  readonly counter?: string;
}

interface Progress {
  /** How many transactions must succeed in a turn. */
  readonly minSuccesses: number;
  /** How many turns a commit may take, whether its comparison holds or not. */
  readonly maxCommitTurns: number;
  /** How many attempts of two-phase commit the nodes may need for each transaction that succeeds. */
  readonly maxAttempts: number;
}

export interface ContentionShape {
  readonly name: string;
  readonly roleOf: (client: number) => Role;
  readonly progress: Progress;
  /** Replaces `progress` if the ranges have a hash tag. Null if the shape makes no certain progress then. */
  readonly taggedProgress?: Progress | null;
}

export interface ShapeVariant {
  /** All transactions also increment one key. */
  readonly hasHotKey: boolean;
  /** Each range lies within a hash tag. */
  readonly hasHashTag: boolean;
}

const READER: Role = { range: 'prices', writesInside: false };
const RIVAL: Role = { range: 'seats', writesInside: true };
const CONCURRENT: Progress = { minSuccesses: CLIENTS / 3, maxCommitTurns: 5, maxAttempts: 1.5 };
const IN_TURNS: Progress = { minSuccesses: 0.7, maxCommitTurns: 5, maxAttempts: 2 };
/** Rivals within a hash tag queue in the tag's partition, where each needs an attempt to learn that it has lost. */
const AT_INTENTS: Progress = { minSuccesses: 0.1, maxCommitTurns: 7, maxAttempts: 2 * CLIENTS };
/** The writer never pauses, so most readers lose. The limit for a commit shows that they do not starve the writer. */
const WRITER_WINS: Progress = { minSuccesses: 0.5, maxCommitTurns: 7, maxAttempts: 2 * CLIENTS };

export const CONTENTION_SHAPES: readonly ContentionShape[] = [
  { name: 'readers of one range', roleOf: () => READER, progress: CONCURRENT },
  { name: 'readers of one range and of its keys', roleOf: (i) => ({ ...READER, item: `${i}` }), progress: CONCURRENT },
  {
    name: 'writers of their own ranges',
    roleOf: (i) => ({ range: `cart-${i}`, writesInside: true }),
    progress: CONCURRENT,
  },
  {
    name: 'one writer among the readers of a range',
    roleOf: (i) => ({ ...READER, writesInside: i === 0 }),
    progress: WRITER_WINS,
  },
  { name: 'rivals for one range', roleOf: () => RIVAL, progress: IN_TURNS, taggedProgress: AT_INTENTS },
  {
    name: 'rivals with a counter each',
    roleOf: (i) => ({ ...RIVAL, counter: `done:${i}` }),
    progress: IN_TURNS,
    taggedProgress: AT_INTENTS,
  },
  {
    name: 'rivals with one of three counters',
    roleOf: (i) => ({ ...RIVAL, counter: `desk:${Math.floor(i / 6)}` }),
    progress: IN_TURNS,
    taggedProgress: null,
  },
];

export const SHAPE_VARIANTS: readonly ShapeVariant[] = [false, true].flatMap((hasHashTag) =>
  [false, true].map((hasHotKey) => ({ hasHotKey, hasHashTag })),
);

export interface ShapeRunOptions extends ShapeVariant {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly shape: ContentionShape;
}

/** The clients of one shape. They need a cluster of their own. */
export class ShapeRun {
  readonly #options: ShapeRunOptions;
  #serial = 0;
  #successes = 0;
  #longestCommitMs = 0;
  #isOver = false;

  constructor(options: ShapeRunOptions) {
    this.#options = options;
  }

  /** Throws if a commit fails with an error, or if the clients make too little progress. */
  async check(): Promise<void> {
    const { scheduler, shape, hasHashTag } = this.#options;
    const { minSuccesses, maxCommitTurns, maxAttempts } = (hasHashTag && shape.taggedProgress) || shape.progress;
    const turnMs = await this.#measureTurn();
    const clients = Array.from({ length: CLIENTS }, async (_, client) => {
      await scheduler.sleep((client * turnMs) / CLIENTS);
      while (!this.#isOver) await this.#transact(client);
    });
    const ended = Promise.all(clients);
    await Promise.race([ended, scheduler.sleep(WARM_UP_TURNS * turnMs)]);
    const attemptsBefore = this.#attempts;
    this.#successes = 0;
    await Promise.race([ended, scheduler.sleep(MEASURED_TURNS * turnMs)]);
    const successes = this.#successes / MEASURED_TURNS;
    const attempts = (this.#attempts - attemptsBefore) / this.#successes;
    this.#isOver = true;
    await ended;
    const commitTurns = this.#longestCommitMs / turnMs;
    if (successes < minSuccesses) throw this.#violation(`only ${successes} transactions succeed in a turn`);
    if (commitTurns > maxCommitTurns) throw this.#violation(`a commit takes ${commitTurns.toFixed(1)} turns`);
    if (attempts > maxAttempts) throw this.#violation(`a success takes ${attempts.toFixed(1)} attempts`);
  }

  /** The time depends on the node that a client uses, so the slowest node counts. */
  async #measureTurn(): Promise<number> {
    const { cluster, scheduler } = this.#options;
    let turnMs = 0;
    for (let client = 0; client < cluster.hosts.length; client++) {
      const beganMs = scheduler.nowMs;
      await this.#transact(client);
      turnMs = Math.max(turnMs, scheduler.nowMs - beganMs);
    }
    return turnMs;
  }

  get #attempts(): number {
    const { hosts } = this.#options.cluster;
    return hosts.reduce((sum, { running }) => sum + running!.node.transactions.coordinator.attempts, 0);
  }

  async #transact(client: number): Promise<void> {
    const { cluster, scheduler, shape, hasHashTag } = this.#options;
    const { service } = cluster.hosts[client % cluster.hosts.length]!.running!.node;
    const role = shape.roleOf(client);
    const prefix = hasHashTag ? `{${role.range}}:` : `${role.range}:`;
    const scan = await service.openScan({ ...prefixRange(prefix), at: 0, reverse: false, keysOnly: true });
    scan.close();
    const sequence = ++this.#serial;
    const session = named(service, { client: new Uint8Array(16), slot: client, sequence, repeated: false });
    const sentMs = scheduler.nowMs;
    const outcome = await write(session, this.#txnOf(service, role, prefix, scan.revision));
    if (outcome instanceof CairnError) throw this.#violation(`client ${client} gets the error "${outcome.message}"`);
    this.#longestCommitMs = Math.max(this.#longestCommitMs, scheduler.nowMs - sentMs);
    if (outcome.succeeded === true) this.#successes++;
  }

  #txnOf({ partitionCount }: Service, { writesInside, item, counter }: Role, prefix: string, since: number): Txn {
    const keyOf = (name: string) => hashKey(Buffer.from(name), partitionCount);
    const incrementOf = (name: string): TxnOperation => ({ kind: 'increment', key: keyOf(name), path: '', by: 1 });
    const success: TxnOperation[] = [];
    if (counter !== undefined) success.push(incrementOf(counter));
    success.push(putOperation(partitionCount, `${writesInside ? prefix : 'order:'}${this.#serial}`, '1'));
    if (item !== undefined) success.push({ kind: 'get', key: keyOf(prefix + item) });
    if (this.#options.hasHotKey) success.push(incrementOf(keyIn(partitionCount - 1, partitionCount, 'total')));
    const compares = [rangeCompareOf(prefixRange(prefix), since, partitionCount)];
    return { kind: 'txn', compares, success, failure: [] };
  }

  #violation(problem: string): InvariantViolation {
    return new InvariantViolation('only-rivals-wait', `${this.#options.shape.name}: ${problem}`);
  }
}
