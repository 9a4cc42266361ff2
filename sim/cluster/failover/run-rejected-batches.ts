// An overloaded node rejects the parts of a batch separately. This run lets the leaders reject writes at random, and
// kills nothing, so every batch must succeed and write each key once (rule rejected-operations-are-retried).

import { CairnError } from '../../../src/base/errors.ts';
import type { BinaryClient } from '../../../src/client/client.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { ServingCluster } from './serving-cluster.ts';

const HISTORY_WINDOW_MS = 600_000;
const BATCHES = 12;
const KEYS = 12;
const REJECTED_SHARE = 0.3;

export interface RejectedBatchesRun {
  readonly seed: number;
  readonly partitions: number;
}

/** Throws an InvariantViolation. */
export async function runRejectedBatches({ seed, partitions }: RejectedBatchesRun): Promise<void> {
  const world = new World(seed, partitions, HISTORY_WINDOW_MS);
  try {
    await world.startServing();
    world.beginRejections();
    const programs = [true, false].map((routing, i) => world.play(`program${i}`, routing));
    const problems = (await world.run(Promise.all(programs))).flat();
    if (world.rejectionCount === 0) problems.push('no write was rejected');
    if (problems.length > 0)
      throw new InvariantViolation('rejected-operations-are-retried', problems.slice(0, 5).join('; '));
  } finally {
    world.cluster.stopAll();
  }
}

class World extends ServingCluster {
  rejectionCount = 0;

  beginRejections(): void {
    for (const { running } of this.cluster.hosts) {
      const { proposing } = running!.node.host;
      const refusal = proposing.refusal.bind(proposing);
      proposing.refusal = () => {
        if (!this.prng.chance(REJECTED_SHARE)) return refusal();
        this.rejectionCount++;
        return new CairnError('overloaded', 'the simulator has stalled writes');
      };
    }
  }

  /** Returns the problems. */
  async play(name: string, routing: boolean): Promise<string[]> {
    const client = this.program(name, [this.prng.pick([...this.cluster.names])], routing).connect();
    const checks: Promise<string[]>[] = [];
    for (let batch = 0; batch < BATCHES; batch++) {
      const keys = Array.from({ length: KEYS }, (_, i) => `${name}:${batch}:${i}`);
      checks.push(writeAndDelete(client, keys).catch((error: unknown) => [String(error)]));
      await this.scheduler.sleep(this.prng.pick([0.1, 5, 100]));
    }
    const problems = (await Promise.all(checks)).flat();
    await client.close();
    return problems;
  }
}

/** A second put would leave a further version, and a second deletion would find no key. */
async function writeAndDelete(client: BinaryClient, keys: readonly string[]): Promise<string[]> {
  const puts = await client.batch(keys.map((put) => ({ put, value: 1 })));
  const deletions = await client.batch(keys.map((key) => ({ delete: key })));
  const problems: string[] = [];
  for (const [i, key] of keys.entries()) {
    const stored = (await Array.fromAsync(client.versions(key))).map(({ revision }) => revision).join();
    const reported = [deletions[i]!.revision, puts[i]!.revision].join();
    if (stored !== reported)
      problems.push(`${key} has the versions ${stored}, and the client has reported ${reported}`);
    if (!deletions[i]!.deleted) problems.push(`the deletion of ${key} has found no key`);
  }
  return problems;
}
