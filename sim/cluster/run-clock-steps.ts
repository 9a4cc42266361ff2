// The fault `clock-step`: the wall clocks of all nodes are wrong for a moment, and are then corrected. Nodes restart and
// leaders change during and after the fault. The run checks the rule times-mean-the-wall-clock on every node.
import { hashKey } from '../../src/database/commands/key.ts';
import { expectNear, TOLERANCE_MS, WallTimes } from '../checkers/wall-times.ts';
import { Prng } from '../prng.ts';
import { put, type PutOptions } from '../writing.ts';
import type { Host } from './host.ts';
import { StagedCluster } from './staged-cluster.ts';

const HOUR_MS = 3_600_000;
const PAUSE_MS = 2 * TOLERANCE_MS + 200;
const LIFE_MS = 8000;
const POLL_MS = 100;
const MAX_TRIES = 100;

export interface ClockStepOptions {
  readonly seed: number;
  readonly nodes: 1 | 3;
  readonly groups: number;
  /** False shows that the checks fail without the conversion. */
  readonly convertsTimes?: boolean;
}

export async function runClockSteps({ seed, nodes, groups, convertsTimes = true }: ClockStepOptions): Promise<void> {
  const world = new StagedCluster(seed, { nodes, groups });
  world.cluster.convertsTimes = convertsTimes;
  try {
    await world.start();
    await new ClockStepRun(world, new Prng(seed).fork()).run();
  } finally {
    world.cluster.stopAll();
  }
}

class ClockStepRun {
  readonly #world: StagedCluster;
  readonly #prng: Prng;
  readonly #times = new WallTimes();
  /** How wrong the wall clocks are at the moment. */
  #errorMs = 0;
  #keys = 0;

  constructor(world: StagedCluster, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  async run(): Promise<void> {
    const prng = this.#prng;
    await this.#mark(false);
    const errorMs = prng.pick([8 * HOUR_MS, 8 * HOUR_MS, 120_000, -8 * HOUR_MS]);
    // A clock that was behind leaves no offset. Then the 3 s of a crash are no step, and the node must wait them out.
    const downtimesMs = errorMs > 0 ? [100, 7000] : [4000, 7000];
    this.#setClocks(errorMs);
    // In a cluster, the revisions follow only after the nodes have heard each other's clocks.
    await this.#world.scheduler.runFor(this.#world.cluster.hosts.length === 1 ? prng.pick([0, 500]) : 500);
    await this.#mark(true);
    if (prng.chance(0.4)) await this.#restart(prng.pick(downtimesMs));
    this.#setClocks(0);
    await this.#world.scheduler.runFor(1000);
    await this.#mark(true);
    for (let round = 0; round < 2; round++) {
      await this.#mark(false);
      await this.#mark(false);
      await this.#checkExpiry();
      for (const { name, running } of this.#world.cluster.hosts)
        this.#times.check(name, running!.node.engine.clockSteps);
      if (round === 0) await this.#restart(prng.pick(downtimesMs));
    }
  }

  get #nowMs(): number {
    return this.#world.cluster.hosts[0]!.machine.clock.wallMs() - this.#errorMs;
  }

  #anyHost(): Host {
    return this.#prng.pick([...this.#world.cluster.hosts]);
  }

  #setClocks(errorMs: number): void {
    const { cluster } = this.#world;
    for (const { machine } of cluster.hosts) machine.clock.jumpWall(errorMs - this.#errorMs);
    this.#errorMs = errorMs;
    cluster.clocks.look();
  }

  /** Crashes a leader or all nodes, and starts them again after a while. */
  async #restart(downtimeMs: number): Promise<void> {
    const world = this.#world;
    const { cluster } = world;
    const leader = this.#prng.chance(0.5) ? world.metaLeader() : cluster.leaderOf(0);
    const hosts = leader === undefined || this.#prng.chance(0.3) ? [...cluster.hosts] : [leader];
    for (const host of hosts) cluster.kill(host, this.#prng.pick(['power-loss', 'exit'] as const));
    await world.scheduler.runFor(downtimeMs);
    await world.run(Promise.all(hosts.map((host) => cluster.start(host))));
    await world.until('every partition has a leader', () => cluster.isWhole);
    await this.#mark(true);
    await this.#mark(true);
  }

  /** Writes a key, tells the checker when that was, and pauses. */
  async #mark(isDisturbed: boolean): Promise<void> {
    const { revision } = await this.#put({});
    this.#times.written({ revision, atMs: this.#nowMs, isDisturbed });
    await this.#world.scheduler.runFor(PAUSE_MS);
  }

  async #put(options: PutOptions): Promise<{ key: string; revision: number }> {
    const key = `key${this.#keys++}`;
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      const { revision } = await this.#world.run(put(this.#anyHost().running!.node.service, key, '1', options));
      if (revision !== 0) return { key, revision };
      await this.#world.scheduler.runFor(POLL_MS);
    }
    throw new Error(`liveness: ${key} was not written in ${MAX_TRIES} tries`);
  }

  /** A key with a time or a ttl shows that time, and lives until then. */
  async #checkExpiry(): Promise<void> {
    const world = this.#world;
    const endMs = this.#nowMs + LIFE_MS;
    const { key } = await this.#put(this.#prng.chance(0.5) ? { expiresAtMs: endMs } : { ttlSeconds: LIFE_MS / 1000 });
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      const { service } = this.#anyHost().running!.node;
      const version = await world.run(service.get(hashKey(Buffer.from(key), service.partitionCount), { at: 0 }));
      if (version === null) break;
      expectNear(`the expiresAt of ${key}`, version.expiresAtMs, endMs);
      await world.scheduler.runFor(2 * POLL_MS);
    }
    expectNear(`the end of ${key}`, this.#nowMs, endMs);
  }
}
