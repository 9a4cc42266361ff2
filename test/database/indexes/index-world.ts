import assert from 'node:assert/strict';
import { mock } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { watchFailpoints } from '../../../src/base/failpoints.ts';
import type { Revision } from '../../../src/base/times.ts';
import type { Answer, Command, Outcome } from '../../../src/database/commands/command.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { ResolveStep } from '../../../src/database/transactions/resolve-step.ts';
import type { Step } from '../../../src/database/writes/step.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { putOf, write, type PutOptions } from '../../../sim/writing.ts';
import { neededRows, storedRows, type ReplicaAt } from './stored-rows.ts';

export const PARTITIONS = 2;

export function keyOf(name: string): Key {
  return hashKey(Buffer.from(name), PARTITIONS);
}

/** A cluster with two partitions, whose index rows can be compared with its values. */
export class IndexWorld extends StagedCluster {
  static async started(seed: number, nodes: 1 | 3 = 1): Promise<IndexWorld> {
    const limits = { ...ROOMY, memtableSizeBytes: 1 << 20, historyWindowMs: 600_000 };
    const world = new IndexWorld(seed, { nodes, groups: PARTITIONS, limits });
    await world.start();
    return world;
  }

  /** The first node that is up. */
  get node(): Node {
    return this.cluster.hosts.find(({ running }) => running !== null)!.running!.node;
  }

  write(command: Command, node = this.node): Promise<Outcome> {
    return this.run(write(node.service, command));
  }

  /** Resolves with the revision of a command that must not fail. */
  async written(command: Command): Promise<Revision> {
    const outcome = await this.write(command);
    const failure = [outcome, ...((outcome as Answer).results ?? [])].find((each) => each instanceof CairnError);
    if (failure === undefined) return (outcome as Answer).revision;
    // The log of the simulator is tiny, and is soon full until the next flush.
    assert.equal(failure.code, 'overloaded', failure.message);
    await this.run(this.node.engine.flush());
    await this.scheduler.runFor(50);
    return this.written(command);
  }

  store(key: string, value: unknown, options?: PutOptions): Promise<Revision> {
    return this.written(putOf(PARTITIONS, key, JSON.stringify(value), options));
  }

  /** Stores a value under each of the first keys of partition 0, and returns these. */
  async fill(count: number, valueOf: (position: number) => unknown = (n) => ({ n })): Promise<string[]> {
    const keys = this.keysOf(0, count);
    const puts = keys.map((key, i) => ({ ...putOf(PARTITIONS, key, JSON.stringify(valueOf(i))), condition: null }));
    const perBatch = Math.max(1, Math.floor(4000 / (puts[0]!.value.length + 40)));
    for (let i = 0; i < count; i += perBatch)
      await this.written({ kind: 'batch', operations: puts.slice(i, i + perBatch) });
    return keys;
  }

  /** Creates an index over the keys that `keysOf` gives, and returns its id. */
  async create(name: string, ...fields: string[]): Promise<number> {
    await this.run(this.node.indexes.create(name, { prefix: 'k', fields }));
    return this.node.indexes.known.find((each) => each.name === name)!.id;
  }

  async build(name: string, ...fields: string[]): Promise<number> {
    const id = await this.create(name, ...fields);
    await this.ready(name);
    return id;
  }

  async readyCount(name: string): Promise<number> {
    return (await this.run(this.node.indexes.get(name))).readyPartitions;
  }

  async ready(name: string): Promise<void> {
    for (let tries = 0; (await this.readyCount(name)) < PARTITIONS; tries++) {
      assert.ok(tries < 1000, `expected that ${name} becomes ready`);
      await this.scheduler.runFor(20);
    }
  }

  /** Lets resolves, builds and removals end, and all replicas apply them. */
  async settle(): Promise<void> {
    await this.scheduler.runFor(200);
    const isIdle = ({ running }: Host): boolean => {
      if (running === null) return true;
      const { indexes, transactions } = running.node;
      return indexes.stats.building + indexes.stats.removing + transactions.records.intentCount === 0;
    };
    await this.until('all work is done', () => this.cluster.hosts.every(isIdle), 20_000);
    await this.scheduler.runFor(200);
  }

  replicas(at?: Revision, node = this.node): ReplicaAt[] {
    return node.host.groups.map((group) => ({ engine: node.engine, group, at: at ?? node.host.now() }));
  }

  async rows(at?: Revision): Promise<string[]> {
    return (await this.run(Promise.all(this.replicas(at).map(storedRows)))).flat();
  }

  /** Asserts that every replica has exactly the index rows of its values, by default now. */
  async check(at?: Revision): Promise<void> {
    for (const { running } of this.cluster.hosts) {
      if (running === null) continue;
      for (const replica of this.replicas(at, running.node)) {
        const needed: string[] = await this.run(neededRows(replica, running.node.indexes.known));
        assert.deepEqual(await this.run(storedRows(replica)), needed);
      }
    }
  }

  /** Restarts the only node, so that all values are in tables and none is cached. */
  async moveToDisk(): Promise<void> {
    await this.run(this.node.engine.flush());
    const host = this.cluster.hosts[0]!;
    this.cluster.kill(host, 'exit');
    await this.run(this.cluster.start(host));
    await this.until('every partition has a leader', () => this.cluster.isWhole);
  }
}

/** Has the writer refuse steps of this class while `isHeld`, until the returned function is called. */
export function hold(kind: { readonly prototype: Step }, isHeld: () => boolean = () => true): () => void {
  const refusal = Reflect.get(kind.prototype, 'refusal');
  const held = mock.method(kind.prototype, 'refusal', function (this: Step, ...given: Parameters<Step['refusal']>) {
    return isHeld() ? new CairnError('overloaded', 'held by the test') : refusal.apply(this, given);
  });
  return () => held.mock.restore();
}

/** Keeps all intents open until the returned function is called. A resolve may also share the entry of another write. */
export function holdResolves(): () => void {
  const release = hold(ResolveStep);
  const join = mock.method(ResolveStep.prototype, 'join', () => false);
  return () => {
    release();
    join.mock.restore();
  };
}

export function reset(): void {
  watchFailpoints(null);
  mock.restoreAll();
}
