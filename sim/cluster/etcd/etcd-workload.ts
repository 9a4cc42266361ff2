// The feature `etcd`: clients of the etcd keyspace, beside the other clients of a run. A run creates the workload
// before its nodes start. It then calls `start`, and after the faults `finish`.

import { show, type Request, type Response } from '../../checkers/etcd/calls.ts';
import { LeaseDeadlines } from '../../checkers/etcd/leases.ts';
import { checkOwnership } from '../../checkers/etcd/locks.ts';
import { NativeViews } from '../../checkers/etcd/native-views.ts';
import { checkResponses } from '../../checkers/etcd/responses.ts';
import type { Timeline } from '../../checkers/etcd/timeline.ts';
import { checkWatch } from '../../checkers/etcd/watches.ts';
import { checkWrites } from '../../checkers/etcd/writes.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Prng } from '../../prng.ts';
import type { Host } from '../host.ts';
import { checkSameState } from '../same-state.ts';
import { EtcdWorld, type EtcdWorldOptions } from './etcd-world.ts';
import { KeyClients, linearizableRead } from './key-clients.ts';
import { LeaseHolder, LONG_TTL_SECONDS } from './lease-holder.ts';
import { LockClients } from './lock-clients.ts';
import { PodSchema } from './pod-schema.ts';
import { checkQuietPeriods } from './quiet-periods.ts';
import { ALL_KEYS, Requests } from './requests.ts';
import { WatchClient } from './watch-client.ts';

/** The longest pause of all key clients together. It keeps a run short. */
const KEY_PAUSE_MS = 50;
const LEASE_PAUSE_MS = 250;
const LOCK_CLIENTS = 3;
const LOCK_PAUSE_MS = 600;
/** The pauses between two Compact requests, and between two flushes. */
const LONG_PAUSES_MS = [500, 2000, 10_000];
/** Each wait in a healed cluster ends within this time. It allows for new leaders, which restart all ttls. */
const FINISH_MS = 20_000;
const SCHEMA_PAUSE_MS = 2000;
const POLL_MS = 200;

export class EtcdWorkload {
  readonly views: NativeViews = new NativeViews();
  readonly #world: EtcdWorld;
  readonly #requests: Requests;
  readonly #keys: KeyClients;
  readonly #holders: readonly LeaseHolder[];
  readonly #watchers: readonly WatchClient[];
  readonly #schema: PodSchema;
  #locks: LockClients | null = null;
  #isEnabled = false;
  #isStopped = false;
  #busyClients = 0;

  constructor(options: EtcdWorldOptions) {
    const { prng } = options;
    const world = (this.#world = new EtcdWorld(options));
    const requests = (this.#requests = new Requests(world));
    this.#keys = new KeyClients(world, requests);
    this.#schema = new PodSchema(world);
    this.#holders = Array.from({ length: prng.pick([2, 4]) }, () => new LeaseHolder(world, requests));
    this.#watchers = Array.from({ length: prng.pick([1, 3]) }, () => new WatchClient(world, requests));
  }

  start(): void {
    this.#run().catch((error: unknown) => this.#world.scheduler.fail(error));
  }

  /** Gives some keys a schema while the clients write them. */
  addSchema(): void {
    const world = this.#world;
    const attempts = world.pause(SCHEMA_PAUSE_MS).then(() => this.#repeat(SCHEMA_PAUSE_MS, () => this.#schema.set()));
    attempts.catch((error: unknown) => world.scheduler.fail(error));
  }

  /** Adds clients of the services Lock and Election. Call this before `start`. */
  addLocks(prng: Prng): void {
    this.#locks = new LockClients(this.#world, prng);
  }

  /** Sends requests to a node that has just been elected, or has just woken and may still believe that it leads. */
  probe(node: string, withinMs: number): void {
    const { cluster, scheduler, prng } = this.#world;
    const host = cluster.hosts.find(({ name }) => name === node);
    if (host === undefined || !this.#isEnabled || this.#isStopped) return;
    scheduler.schedule(prng.unit() * withinMs, () => {
      void this.#keys.readLatest(host);
      void prng.pick(this.#holders).keepAlive(host);
    });
  }

  /**
   * Stops the clients, waits for leases and watches, and checks everything that the clients have received. Resolves
   * with the revision of the last write. The keyspace does not change afterwards.
   */
  async finish(): Promise<number> {
    const world = this.#world;
    this.#isStopped = true;
    await this.#until('liveness', 'the keyspace is enabled', () => this.#isEnabled);
    await this.#until('liveness', 'all clients stop', () => this.#busyClients === 0);
    await this.#until('leases-expire', 'all short leases expire', () => {
      return [...world.timeline().at(Infinity).leases.values()].every((ttl) => ttl === LONG_TTL_SECONDS);
    });
    const { revision } = await this.#insist(() => this.#requests.put(this.#requests.key(), 0n));
    for (const watcher of this.#watchers) watcher.finishAt(revision);
    for (const host of world.cluster.hosts.filter(({ isLeaving }) => !isLeaving)) {
      await this.#insist(() => linearizableRead({ kind: 'range', ...ALL_KEYS }), host);
    }
    await this.#until('liveness', `all watches reach ${revision}`, () =>
      this.#watchers.every((each) => each.isFinished),
    );
    this.#check(world.timeline());
    return revision;
  }

  /** Checks the keyspace in the results of Cairn's own reads, and on its replicas. All replicas must have caught up. */
  async checkCopies(): Promise<void> {
    const { rows } = this.#world.timeline();
    this.views.check(rows);
    await checkSameState(this.#world.cluster, rows.keysUnder(''));
  }

  async #run(): Promise<void> {
    const { prng } = this.#world;
    await this.#keys.enable();
    this.#isEnabled = true;
    const clients = prng.pick([3, 6]);
    const locks = this.#locks;
    await Promise.all([
      ...Array.from({ length: clients }, () => this.#repeat(clients * KEY_PAUSE_MS, () => this.#keys.act())),
      this.#repeat(prng.pick(LONG_PAUSES_MS), () => this.#keys.compact()),
      this.#repeat(prng.pick(LONG_PAUSES_MS), () => this.#keys.deleteFromDisk()),
      ...this.#holders.map((holder) => this.#repeat(LEASE_PAUSE_MS, () => holder.act())),
      ...this.#watchers.map((watcher) => watcher.run()),
      ...(locks ? Array.from({ length: LOCK_CLIENTS }, () => this.#repeat(LOCK_PAUSE_MS, () => locks.act())) : []),
    ]);
  }

  async #repeat(longestPauseMs: number, act: () => Promise<unknown>): Promise<void> {
    while (!this.#isStopped) {
      this.#busyClients++;
      await act();
      this.#busyClients--;
      await this.#world.pause(longestPauseMs);
    }
  }

  #check(timeline: Timeline): void {
    const world = this.#world;
    const deadlines = new LeaseDeadlines(timeline, world.calls, world.cluster.fastestClock);
    const { expiries, unacknowledged } = checkWrites(timeline, world.calls, deadlines);
    checkResponses(timeline, world.calls);
    for (const shape of this.#watchers.flatMap(({ shapes }) => shapes)) {
      world.count('quiet periods', checkQuietPeriods(shape, timeline));
    }
    for (const watch of world.watches) checkWatch(watch, timeline);
    for (const ownership of world.ownerships) checkOwnership(ownership, timeline);
    this.#schema.check(timeline);
    world.count('leases expired', expiries);
    world.count('writes committed without a response', unacknowledged);
  }

  async #insist(requestOf: () => Request, host?: Host): Promise<Response> {
    let response: Response | null = null;
    await this.#until('liveness', `${host?.name ?? 'a node'} responds`, async () => {
      response = await this.#world.ask(requestOf(), host);
      return response !== null;
    });
    return response!;
  }

  async #until(rule: string, what: string, isSo: () => Promise<boolean> | boolean): Promise<void> {
    const { scheduler, calls } = this.#world;
    const endMs = scheduler.nowMs + FINISH_MS;
    while (!(await isSo())) {
      if (scheduler.nowMs > endMs) {
        // A wrong response is often the cause, and has the clearer message.
        this.#check(this.#world.timeline());
        const problem = `expected within ${FINISH_MS} ms that ${what}; the last etcd call was ${show(calls.at(-1))}`;
        throw new InvariantViolation(rule, problem);
      }
      await scheduler.sleep(POLL_MS);
    }
  }
}
