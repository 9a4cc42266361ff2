import { etcdPartition } from '../../../src/base/etcd-keys.ts';
import type { Comparison, Range, Request } from '../../checkers/etcd/calls.ts';
import type { Host } from '../host.ts';
import { arriving } from '../sim-client.ts';
import type { EtcdWorld } from './etcd-world.ts';
import { ALL_KEYS, type Requests } from './requests.ts';

const RIVAL_LEAD_MS = 12;
/** The requests of a burst begin within about the time of one commit. */
const BURST_MS = 6;
const MAX_PUTS_DURING_FLUSH = 3;
const MAX_SWAP_ATTEMPTS = 3;

/** What the clients of the service KV do. Each request goes to a random node. */
export class KeyClients {
  readonly #world: EtcdWorld;
  readonly #requests: Requests;
  readonly #actions: readonly (() => Promise<unknown>)[];

  constructor(world: EtcdWorld, requests: Requests) {
    this.#world = world;
    this.#requests = requests;
    const native = (): Request =>
      requests.nativeWrite(['single', 'patch', 'batch', 'batch', 'txn', 'ttl', 'two-phase']);
    const actions = [
      () => this.#compareAndSwap(),
      () => this.#list(),
      () => this.#readAny(),
      () => world.send(requests.put()),
      () => world.send(requests.txn()),
      () => this.#burst([native(), native()]),
      () => this.#burst([requests.put(), requests.txn(), requests.put(), requests.deletion()]),
    ];
    this.#actions = actions.flatMap((action) => Array.from({ length: world.prng.pick([1, 1, 4]) }, () => action));
  }

  /** Resolves when the keyspace is enabled. A native write races with each attempt, and its lead shrinks each time. */
  async enable(): Promise<void> {
    const world = this.#world;
    const { scheduler, prng } = world;
    const key = this.#requests.key();
    const deletion: Request = { kind: 'native', form: 'single', writes: [{ key, value: null }] };
    const rival = (): Request => this.#requests.nativeWrite(['single', 'ttl', 'two-phase', 'two-phase'], [key]);
    for (let leadMs = RIVAL_LEAD_MS; ; await world.pause(20)) {
      if ((await world.ask(deletion)) === null) continue;
      leadMs -= (prng.unit() * RIVAL_LEAD_MS) / 2;
      if (leadMs > -RIVAL_LEAD_MS) void scheduler.sleep(Math.max(0, -leadMs)).then(() => world.send(rival()));
      await scheduler.sleep(Math.max(0, leadMs));
      if ((await world.ask({ kind: 'enable' })) !== null) return;
    }
  }

  act(): Promise<unknown> {
    return this.#world.prng.pick(this.#actions)();
  }

  compact(): Promise<unknown> {
    return this.#world.send({ kind: 'compact', revision: this.#anyRevision() });
  }

  /**
   * A range in memory is scanned at once, so no write can interfere. This deletion follows a flush of the leader. Its
   * scan then waits for the new table, while the puts of other clients are applied.
   */
  async deleteFromDisk(): Promise<void> {
    const world = this.#world;
    const leader = world.cluster.leaderOf(etcdPartition(world.cluster.groups));
    if (leader === undefined) return;
    const running = leader.running!;
    let isOver = false;
    const deleteAll = (): void => {
      if (!isOver) void world.send({ kind: 'delete', ...ALL_KEYS, withPrevious: true }, leader);
      isOver = true;
    };
    const write = async (): Promise<void> => {
      for (let puts = 0; puts < MAX_PUTS_DURING_FLUSH && !isOver; puts++) await world.send(this.#requests.put());
    };
    // The node itself handles a flush that fails.
    arriving(running, () => running.node.engine.flush()).then(deleteAll, deleteAll);
    await Promise.all([write(), write(), write()]);
    isOver = true;
  }

  readLatest(host: Host): Promise<unknown> {
    return this.#world.send(linearizableRead(this.#requests.range()), host);
  }

  /** Creates, updates or deletes an object as Kubernetes does. A failed comparison returns the current object. */
  async #compareAndSwap(): Promise<void> {
    const world = this.#world;
    const span = { key: this.#requests.key(), end: '' };
    const range: Range = { kind: 'range', ...span };
    let current = (await world.ask({ kind: 'read', range, revision: 0, isSerializable: true }))?.result;
    for (let attempts = 0; current !== undefined && attempts < MAX_SWAP_ATTEMPTS; attempts++) {
      const unchanged: Comparison = { ...span, target: 'mod', relation: 'equal', operand: current.items![0]?.mod ?? 0 };
      const write = world.prng.chance(0.2) ? this.#requests.deletion(span) : this.#requests.put(span.key, 0n);
      const response = await world.ask({ kind: 'txn', comparisons: [unchanged], success: [write], failure: [range] });
      if (response?.result.succeeded !== false) return;
      world.count('compare-and-swap conflicts');
      current = response.result.results![0];
    }
  }

  /** Reads all pages at the revision of the first page. */
  async #list(): Promise<void> {
    const world = this.#world;
    const range: Range = { kind: 'range', ...this.#requests.span(), limit: world.prng.between(1, 3) };
    let page = await world.ask(linearizableRead(range));
    const revision = page?.revision;
    while (page?.result.more === true) {
      await world.pause(20);
      page = await world.ask(linearizableRead({ ...range, key: `${page.result.items!.at(-1)!.key}\0` }, revision));
      if (page !== null) world.count('later pages of lists');
    }
  }

  #readAny(): Promise<unknown> {
    const { prng } = this.#world;
    const revision = prng.chance(0.5) ? 0 : this.#anyRevision();
    return this.#world.send({
      kind: 'read',
      range: this.#requests.range(),
      revision,
      isSerializable: prng.chance(0.4),
    });
  }

  #burst(requests: readonly Request[]): Promise<unknown> {
    const world = this.#world;
    // Requests that reach one node in the same turn may share a message, but never a revision.
    const host = world.prng.chance(0.3) ? world.anyHost() : undefined;
    if (host !== undefined) return Promise.all(requests.map((request) => world.send(request, host)));
    return Promise.all(requests.map((request) => world.pause(BURST_MS).then(() => world.send(request))));
  }

  /** The revision may be compacted, between two entries, or in the future. */
  #anyRevision(): number {
    const world = this.#world;
    const recent = world.recentRevision();
    return world.prng.pick([recent, recent, recent - 1, world.newestRevision, world.newestRevision + 1]);
  }
}

export function linearizableRead(range: Range, revision = 0): Request {
  return { kind: 'read', range, revision, isSerializable: false };
}
