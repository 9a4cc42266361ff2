import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { verifyTables } from '../../../../sim/cluster/faults/damaged-tables.ts';
import type { Host } from '../../../../sim/cluster/host.ts';
import { areLevel, checkSameState } from '../../../../sim/cluster/same-state.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import type { Swarm } from '../../../../sim/cluster/swarm.ts';
import { sleep } from '../../../../src/ports/backoff.ts';

export const PARTITIONS = 3;
export const LIMITS = { ...ROOMY, memtableSizeBytes: 512 * 1024, historyWindowMs: 600_000 };
/** The keys of a partition fill several blocks. */
const KEYS_PER_PARTITION = 16;

/** The text is incompressible, so that it can be found in a table. */
export function textOf(key: string): string {
  return createHash('shake256', { outputLength: 1200 }).update(key).digest('base64');
}

/** A cluster whose keys are only in tables. */
export class DamagedWorld extends StagedCluster {
  keys: readonly string[] = [];

  constructor(shape: Partial<Swarm> = {}) {
    super(1, { nodes: 3, groups: PARTITIONS, limits: LIMITS, ...shape });
  }

  /** `writeMore` runs before the memtables are flushed. */
  async fill(writeMore?: () => Promise<unknown>): Promise<this> {
    const { cluster } = this;
    await this.start();
    await this.until('all nodes have the map', () =>
      cluster.hosts.every(({ running }) => running!.node.membership.map !== null),
    );
    if (cluster.hosts.length > 3) await this.untilLevelled();
    this.keys = Array.from({ length: PARTITIONS }, (_, partition) => this.#sortedKeys(partition)).flat();
    for (const key of this.keys) assert.equal(await this.run(this.put(this.host('n1'), key, textOf(key))), 'ok');
    if (writeMore !== undefined) await this.run(writeMore());
    await this.scheduler.runFor(100);
    for (const { running } of cluster.hosts) await this.run(running!.node.engine.flush());
    for (const host of cluster.hosts) cluster.kill(host, 'exit');
    await this.start();
    await this.scheduler.runFor(500);
    return this;
  }

  #sortedKeys(partition: number): string[] {
    return this.keysOf(partition, KEYS_PER_PARTITION).sort();
  }

  /** By default a key whose block has no rows of another partition. */
  keyOf(partition: number, position = KEYS_PER_PARTITION / 2): string {
    return this.keys[partition * KEYS_PER_PARTITION + position]!;
  }

  /** The leader of the partition, then the other nodes. */
  byRole(partition: number): [leader: Host, follower: Host, third: Host] {
    const leader = this.cluster.leaderOf(partition)!;
    return [leader, ...(this.cluster.hosts.filter((host) => host !== leader) as [Host, Host])];
  }

  tablesOf({ machine }: Host): string[] {
    return machine.disk.paths().filter((path) => path.endsWith('.sst'));
  }

  /** Flips a bit in the key's value. */
  damage(host: Host, key: string): void {
    const { disk } = host.machine;
    for (const path of this.tablesOf(host)) {
      const file = disk.blocking.open(path, 'read');
      const bytes = Buffer.alloc(file.size());
      file.read(bytes, 0);
      file.close();
      const offset = bytes.indexOf(textOf(key).slice(20, 32));
      if (offset >= 0) return disk.flipBit(path, offset, 0);
    }
    assert.fail(`no table of ${host.name} has the value of ${key}`);
  }

  /** Makes all blocks unreadable, also those with the system's own rows. */
  damageAll(host: Host): void {
    const { disk } = host.machine;
    for (const path of this.tablesOf(host)) {
      const file = disk.blocking.open(path, 'read');
      for (let offset = 0; offset < file.size(); offset += 64) disk.flipBit(path, offset, 0);
      file.close();
    }
  }

  /** Each repair of a table takes at least this long. */
  delayRepairs({ running }: Host, delayMs: number): void {
    const { engine } = running!.node;
    const repair = engine.repairTable.bind(engine);
    engine.repairTable = (...parameters) => sleep(running!.machine.clock, delayMs).then(() => repair(...parameters));
  }

  async findDamage(host: Host): Promise<void> {
    assert.equal(await this.run(verifyTables(host.running!)), false);
  }

  /** Waits until these nodes have repaired a replica and removed their damaged tables. */
  async untilRepaired(...hosts: readonly Host[]): Promise<void> {
    for (const { name, running } of hosts) {
      const { engine, host } = running!.node;
      const isRepaired = (): boolean => host.tableRepairs.repairedCount > 0 && engine.damage.tables.length === 0;
      await this.until(`${name} is repaired`, isRepaired, 10_000);
      assert.ok(await this.run(verifyTables(running!)));
    }
  }

  /** Compares all replicas, and stops the nodes. */
  async finish(): Promise<void> {
    // A transaction resolves its intents after its answer.
    await this.scheduler.runFor(1000);
    await this.until('all nodes have applied the same entries', () => areLevel(this.cluster), 10_000);
    await this.run(checkSameState(this.cluster, this.keys));
    this.cluster.stopAll();
  }
}
