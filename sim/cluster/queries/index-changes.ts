import type { Prng } from '../../prng.ts';
import type { IndexDefinitionJson, IndexJson } from '../../../src/base/query-json.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { OperatorCalls } from '../operator-calls.ts';
import { anyDefinition } from './documents.ts';
import type { QueryWorld } from './query-world.ts';

const TIMEOUT_MS = 3_000;
/** A build takes some milliseconds, so other faults seldom change its leader. */
const HANDOVER_SHARE = 0.5;
/** Names are reused with other fields, while rows and cursors of the previous index still exist. */
const NAMES = ['a', 'b', 'c', 'd'];

/** An operator who creates and removes indexes. */
export class IndexChanges {
  /** The requested indexes, by name. The last change may still be in progress. */
  readonly wanted = new Map<string, IndexDefinitionJson>();
  readonly #world: QueryWorld;
  readonly #prng: Prng;
  readonly #calls: OperatorCalls;
  /** For each index, an attempt of its creation that arrives after its removal. */
  readonly #delayed = new Map<string, (node: Node) => Promise<IndexJson>>();

  constructor(world: QueryWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.#calls = new OperatorCalls({
      cluster: world.cluster,
      scheduler: world.scheduler,
      prng,
      timeoutMs: TIMEOUT_MS,
    });
  }

  /** A removed index is often replaced at once, so that most names have an index most of the time. */
  async changeAny(): Promise<void> {
    const name = this.#prng.pick(NAMES);
    if (this.wanted.has(name)) {
      await this.remove(name);
      if (this.#prng.chance(0.4)) return;
    }
    await this.create(name, anyDefinition(this.#prng));
    if (this.#prng.chance(HANDOVER_SHARE)) this.#handOverBuild();
  }

  async create(name: string, definition: IndexDefinitionJson): Promise<void> {
    this.wanted.set(name, definition);
    const fence = await this.#calls.catalogFence();
    this.#delayed.set(name, ({ indexes }) => indexes.create(name, definition, fence));
    // Another operator's change of a schema may reject an attempt, so each retry gets a new fence.
    await this.#insist(async ({ indexes, schemas }) =>
      indexes.create(name, definition, { ...fence, epoch: (await schemas.latest())?.epoch ?? 0 }),
    );
    this.#world.reached.count('indexes created');
  }

  async remove(name: string): Promise<void> {
    this.wanted.delete(name);
    await this.#insist(({ indexes }) => indexes.remove(name));
    this.#world.reached.count('indexes removed');
    const delayed = this.#delayed.get(name);
    if (delayed !== undefined) await this.#calls.deliverLate(`the index ${name}`, delayed);
  }

  /** Resolves with the indexes that are being built. Throws unless the cluster lists those that are wanted. */
  async building(): Promise<IndexJson[]> {
    const listed = await this.#insist(({ indexes }) => indexes.list());
    const found = JSON.stringify(listed.map(({ name, prefix, fields }) => [name, { prefix, fields }]));
    const expected = JSON.stringify([...this.wanted].sort(([a], [b]) => (a < b ? -1 : 1)));
    if (found !== expected) throw new InvariantViolation('indexes', `expected ${expected}, found ${found}`);
    return listed.filter(({ state }) => state !== 'ready');
  }

  /** Transfers the leadership of a partition whose leader is building an index. */
  #handOverBuild(): void {
    const { cluster } = this.#world;
    if (!cluster.hasLastingFaults) return;
    const partition = this.#prng.below(cluster.groups);
    const running = cluster.leaderOf(partition)?.running ?? null;
    if (running === null || running.machine.events.isPaused || running.node.indexes.stats.building === 0) return;
    const { raft } = running.node.host.groups[partition]!;
    const heir = raft.progress.find(({ caughtUp }) => caughtUp);
    if (heir !== undefined) raft.transferLeadership(heir.id);
  }

  /** Asks until a node has answered, and no other one still executes the call. */
  async #insist<T>(call: (node: Node) => Promise<T>): Promise<T> {
    const answer = await this.#calls.insist(call);
    await this.#calls.settled();
    return answer;
  }
}
