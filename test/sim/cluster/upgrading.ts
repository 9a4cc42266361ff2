import assert from 'node:assert/strict';
import type { Host } from '../../../sim/cluster/host.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { Prng } from '../../../sim/prng.ts';
import { LOWEST_VERSION } from '../../../src/base/versions.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { putOf, write } from '../../../sim/writing.ts';
import { PRETEND_FEATURE, PRETEND_VERSION } from '../../base/pretend-version.ts';
import { ClusterVersionChecker, NEW_KEY_PREFIX } from '../checkers/cluster-version.ts';
import { OperatorCalls } from '../../../sim/cluster/operator-calls.ts';
import type { Reached } from '../../../sim/cluster/reached.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const MAX_NODES = 5;
/** Restarts with either release before the operator decides for the newest one. */
const EARLY_RESTARTS = 3;
/** Upgrades that meet a fault. Later ones are left alone. */
const DISTURBED_UPGRADES = 3;
const LAST_UPGRADES = 20;
/** An upgrade that meets no fault takes about so long. */
const UPGRADE_MS = 20;
const WRITE_EVERY_MS = 150;
const TIMEOUT_MS = 8_000;
const LIMIT_MS = 300_000;

/**
 * One seed of a rolling upgrade. A cluster begins with at least one node of the oldest release. An operator restarts
 * nodes with either release, and then upgrades, while nodes crash, go back or join. A client writes all the time.
 * Throws if rule nothing-new-before-the-version is broken, an answered write is lost, or the upgrade never succeeds.
 */
export async function runUpgrade(seed: number, reached: Reached): Promise<void> {
  const run = new UpgradeRun(seed);
  try {
    await run.check();
  } finally {
    reached.add(run.world.cluster.reached);
    run.world.cluster.stopAll();
  }
}

class UpgradeRun {
  readonly world: StagedCluster;
  readonly #prng: Prng;
  readonly #calls: OperatorCalls;
  readonly #checker = new ClusterVersionChecker();
  readonly #answered: string[] = [];
  #isUpgraded = false;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.world = new StagedCluster(seed, { nodes: seed % 8 === 0 ? 1 : 3, groups: 2 });
    const { cluster, scheduler } = this.world;
    cluster.newestVersion = PRETEND_VERSION;
    this.#calls = new OperatorCalls({ cluster, scheduler, prng: this.#prng.fork(), timeoutMs: TIMEOUT_MS });
  }

  async check(): Promise<void> {
    const { world } = this;
    const { hosts } = world.cluster;
    for (const host of hosts) host.highestVersion = this.#anyRelease();
    this.#prng.pick([...hosts]).highestVersion = LOWEST_VERSION;
    let isOver = false;
    const work = Promise.all([this.#operate(), this.#write()]).finally(() => (isOver = true));
    // A failure is thrown below.
    work.catch(() => undefined);
    const knowsVersion = ({ running }: Host): boolean => running?.node.version.current === PRETEND_VERSION;
    await this.#until('the operator is done', () => isOver);
    await work;
    await this.#until('all nodes know the version', () => hosts.every(knowsVersion) && world.cluster.isWhole);
    for (const key of this.#answered) {
      let value: unknown = 'error';
      for (let i = 0; i < 10 && value === 'error'; i++) value = await world.run(world.get(hosts[0]!, key));
      assert.equal(value, key);
    }
    world.cluster.reached.count('writes answered', this.#answered.length);
  }

  #until(what: string, isSo: () => boolean): Promise<void> {
    const isSoAndRight = (): boolean => {
      this.#checker.look(this.world.cluster.hosts);
      return isSo();
    };
    return this.world.until(what, isSoAndRight, LIMIT_MS);
  }

  async #write(): Promise<void> {
    for (let i = 0; !this.#isUpgraded; i++) {
      let key = '';
      const answer = await this.#calls.ask(({ service, version }) => {
        key = `${version.has(PRETEND_FEATURE) ? NEW_KEY_PREFIX : 'k'}${i}`;
        return write(service, withRetry(putOf(service.partitionCount, key, JSON.stringify(key)), key));
      });
      if (answer !== null && !(answer instanceof CairnError)) this.#answered.push(key);
      await this.world.cluster.sleep(WRITE_EVERY_MS);
    }
  }

  async #operate(): Promise<void> {
    const { cluster } = this.world;
    try {
      await cluster.startAll();
      for (let i = 0; i < EARLY_RESTARTS; i++) {
        await cluster.sleep(this.#prng.unit() * 800);
        await this.#restart(this.#anyHost(), this.#anyRelease());
      }
      for (let i = 0; i < DISTURBED_UPGRADES + LAST_UPGRADES; i++) {
        for (const host of cluster.hosts) {
          if (host.hasJoined && host.highestVersion < PRETEND_VERSION) await this.#restart(host, PRETEND_VERSION);
        }
        await cluster.sleep(1000);
        const [version] = await Promise.all([this.#upgrade(), i < DISTURBED_UPGRADES ? this.#disturb() : null]);
        if (version !== PRETEND_VERSION) continue;
        await this.#restart(this.#anyHost(), LOWEST_VERSION);
        await this.#joinOldNode();
        return;
      }
      assert.fail('liveness: no upgrade has succeeded');
    } finally {
      this.#isUpgraded = true;
    }
  }

  async #upgrade(): Promise<number | null> {
    const { cluster } = this.world;
    await cluster.sleep(UPGRADE_MS);
    this.#checker.isAsked = true;
    const version = await this.#calls.ask(({ upgrade }) => upgrade.run());
    cluster.reached.count(version === null ? 'upgrades that failed' : `upgrades to ${version}`);
    return version;
  }

  /** Does something shortly before the upgrade, or in any of its steps. */
  async #disturb(): Promise<void> {
    await this.world.cluster.sleep(this.#prng.unit() * 2 * UPGRADE_MS);
    const kind = this.#prng.pick(['crash', 'go-back', 'join', 'join'] as const);
    if (kind === 'join') return this.#joinOldNode();
    const downMs = this.#prng.pick([0, 4000]);
    return this.#restart(this.#anyHost(), kind === 'crash' ? PRETEND_VERSION : LOWEST_VERSION, downMs);
  }

  async #joinOldNode(): Promise<void> {
    const { cluster } = this.world;
    if (cluster.hosts.length >= MAX_NODES) return;
    const host = cluster.add(`n${cluster.nextNumber()}`);
    host.highestVersion = LOWEST_VERSION;
    await cluster.start(host);
  }

  async #restart(host: Host, highestVersion: number, downMs = 0): Promise<void> {
    const { cluster } = this.world;
    if (host.running === null) return;
    cluster.kill(host, this.#prng.pick(['exit', 'power-loss'] as const));
    if (highestVersion < host.highestVersion) cluster.reached.count('nodes that tried to go back');
    host.highestVersion = highestVersion;
    await cluster.sleep(downMs);
    await cluster.start(host);
  }

  #anyHost(): Host {
    return this.#prng.pick([...this.world.cluster.hosts]);
  }

  #anyRelease(): number {
    return this.#prng.pick([LOWEST_VERSION, PRETEND_VERSION]);
  }
}
