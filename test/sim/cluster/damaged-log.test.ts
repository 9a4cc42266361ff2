import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import { testSeeds } from '../../storage/log/harness.ts';
import { FlippedRecord } from '../../../sim/cluster/flipped-record.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const PARTITIONS = [0, 1];

afterEach(() => plantMutations([]));

/**
 * Three nodes. The last writes are on n1 and n2 alone. Then all three are off, and one bit of n2's
 * log is flipped. `isBusy`: the power fails in the middle of more writes, which may be on one disk
 * and not on the other.
 */
class DamagedLog extends StagedCluster {
  readonly #seed: number;

  constructor(seed: number) {
    super(seed, { nodes: 3, groups: PARTITIONS.length });
    this.#seed = seed;
  }

  static async after(seed: number, isBusy = false): Promise<DamagedLog> {
    const staged = new DamagedLog(seed);
    await staged.start();
    const keys = PARTITIONS.map((partition) => staged.keysOf(partition, 1)[0]!);
    await staged.#write(keys, 'early');
    staged.cluster.kill(staged.host('n3'), 'exit');
    await staged.scheduler.runFor(2000);
    await staged.#write(keys, 'late');
    await staged.scheduler.runFor(500);
    if (isBusy) await staged.#writeOn();
    staged.cluster.kill(staged.host('n1'), 'power-loss');
    staged.cluster.kill(staged.host('n2'), 'power-loss');
    assert.ok(FlippedRecord.in(staged.host('n2').machine.disk, new Prng(seed)) !== null);
    return staged;
  }

  async #write(keys: readonly string[], value: string): Promise<void> {
    for (let i = 0; i < 5; i++) {
      for (const [partition, key] of keys.entries()) {
        await this.until('the partition has a leader', () => this.cluster.leaderOf(partition) !== undefined);
        assert.equal(await this.run(this.put(this.cluster.leaderOf(partition)!, key, value)), 'ok');
      }
    }
  }

  /** Writes for some milliseconds without waiting for answers. */
  async #writeOn(): Promise<void> {
    for (let i = 0; i < 20; i++) {
      for (const partition of PARTITIONS) {
        const leader = this.cluster.leaderOf(partition);
        if (leader !== undefined) void this.put(leader, this.keysOf(partition, 2)[1]!, `on its way ${i}`);
      }
      await this.scheduler.runFor(1);
    }
  }

  async startNodes(...names: readonly string[]): Promise<void> {
    await this.run(Promise.all(names.map((name) => this.cluster.start(this.host(name)))));
  }

  get repairingGroups(): number {
    return this.groupsOf(this.host('n2')).filter(({ raft }) => raft.repairing).length;
  }

  /** Every partition has a leader within 5 s, and the last value is there. */
  async checkPartitions(): Promise<void> {
    const isLed = (): boolean => PARTITIONS.every((partition) => this.cluster.leaderOf(partition) !== undefined);
    await this.until(`every partition has a leader (seed ${this.#seed})`, isLed, 5000);
    for (const partition of PARTITIONS) {
      const key = this.keysOf(partition, 1)[0]!;
      let value: unknown = 'error';
      // Leadership may just be on its way to another node.
      for (let tries = 0; tries < 20 && value === 'error'; tries++) {
        await this.scheduler.runFor(100);
        const leader = this.cluster.leaderOf(partition);
        if (leader !== undefined) value = await this.run(this.get(leader, key));
      }
      assert.equal(value, 'late', `seed ${this.#seed}`);
    }
  }
}

for (const isBusy of [false, true]) {
  const when = isBusy ? 'in the middle of writes' : 'at rest';
  test(`Rule recovery-within-5-s: one flipped bit, one dead node and a power loss ${when} leave no partition without a leader`, async () => {
    let damaged = 0;
    for (const seed of testSeeds(8)) {
      const staged = await DamagedLog.after(seed, isBusy);
      await staged.startNodes('n1', 'n2');
      damaged += staged.repairingGroups;
      await staged.checkPartitions();
      await staged.until('the log is repaired', () => staged.repairingGroups === 0, 5000);
      staged.cluster.stopAll();
    }
    assert.ok(damaged > 0);
  });
}

/** Starts n2 and n3 first. n3 lacks the last writes, and n2 may have lost even more. */
async function startWithoutN1(seed: number): Promise<void> {
  const staged = await DamagedLog.after(seed);
  await staged.startNodes('n2', 'n3');
  await staged.scheduler.runFor(3000);
  await staged.startNodes('n1');
  await staged.checkPartitions();
  staged.cluster.stopAll();
}

test('Rule answered-is-durable: a node with a damaged log does not elect one that lacks acknowledged writes', async () => {
  const seeds = testSeeds(8);
  for (const seed of seeds) await startWithoutN1(seed);
  plantMutations(['raft-repair-votes']);
  await assert.rejects(async () => {
    for (const seed of seeds) await startWithoutN1(seed);
  }, /leader completeness|state machine safety/);
});
