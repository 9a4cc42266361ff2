// A program that does not await its writes expects each key to end with its last write. On a healthy cluster the client
// still changes connections, leaders move as planned, and some writes wait for the disk. This run does all that at once
// (rule one-client-keeps-its-order).

import { errorOrThrow } from '../../../src/base/errors.js';
import type { BinaryClient } from '../../../src/client/client.js';
import { InvariantViolation } from '../../checkers/invariant-violation.js';
import { ServingCluster } from './serving-cluster.js';

const HISTORY_WINDOW_MS = 20_000;
const KEYS = 60;
const WRITES = 600;
/** Each key gets a few writes in a row, and then no more, so that no later write hides a swap. */
const WRITES_PER_KEY = WRITES / KEYS;

export interface WriteOrderRun {
  readonly seed: number;
  readonly partitions: number;
}

/** Each write of `n` returns its revision, or undefined if it has changed nothing. */
const WRITE_KINDS: Readonly<
  Record<string, (client: BinaryClient, key: string, n: number) => Promise<number | undefined>>
> = {
  put: async (client, key, n) => (await client.put(key, { n })).revision,
  patch: async (client, key, n) => (await client.patch(key, { n })).revision,
  txn: async (client, key, n) => (await client.txn({ success: [{ patch: key, changes: { n } }] })).revision,
  batch: async (client, key, n) => {
    const results = await client.batch([key, `${key}:beside`].map((put) => ({ put, value: { n } })));
    return results[0]!.revision;
  },
  delete: async (client, key) => {
    const { deleted, revision } = await client.delete(key);
    return deleted ? revision : undefined;
  },
};

/** Throws an InvariantViolation. */
export async function runWriteOrder({ seed, partitions }: WriteOrderRun): Promise<void> {
  const world = new World(seed, partitions, HISTORY_WINDOW_MS);
  try {
    await world.startServing();
    const programs = [true, true, false].map((routing, i) => ({ name: `program${i}`, routing }));
    await world.storeOnDisk(programs.flatMap(({ name }) => keysOf(name)));
    const moves = world.beginLeaderMoves();
    const problems = await world.run(Promise.all(programs.map(({ name, routing }) => world.play(name, routing))));
    moves.cancel();
    if (problems.flat().length > 0)
      throw new InvariantViolation('one-client-keeps-its-order', problems.flat().slice(0, 5).join('; '));
  } finally {
    world.cluster.stopAll();
  }
}

function keysOf(program: string): string[] {
  return Array.from({ length: KEYS }, (_, i) => `${program}:${i}`);
}

class World extends ServingCluster {
  /** The values are large, so that each key has a block of its own. */
  async storeOnDisk(keys: readonly string[]): Promise<void> {
    const client = this.program('loader', this.cluster.names, false).connect();
    for (const key of keys) await this.run(client.put(key, { padding: key.repeat(400) }));
    await this.run(client.close());
    await this.run(Promise.all(this.cluster.hosts.map(({ running }) => running!.node.compact())));
  }

  beginLeaderMoves(): { cancel(): void } {
    const { cluster, prng, scheduler } = this;
    const move = (): void => {
      const partition = prng.below(this.groupsOf(cluster.hosts[0]!).length);
      const leader = cluster.leaderOf(partition);
      const successor = prng.pick(cluster.hosts.filter((host) => host !== leader));
      try {
        leader?.running!.node.host.leadership.give(this.group(leader, partition), successor.name);
      } catch (error) {
        // The last move has not ended yet.
        errorOrThrow(error);
      }
      timer = scheduler.schedule(prng.between(200, 600), move);
    };
    let timer = scheduler.schedule(prng.between(0, 300), move);
    return { cancel: () => timer.cancel() };
  }

  /** Returns the keys whose writes were swapped. */
  async play(name: string, routing: boolean): Promise<string[]> {
    const { prng, scheduler } = this;
    const client = this.program(name, [prng.pick([...this.cluster.names])], routing).connect();
    const checks: Promise<string[]>[] = [];
    for (const key of keysOf(name)) {
      const kinds = Array.from({ length: WRITES_PER_KEY }, () => prng.pick(Object.keys(WRITE_KINDS)));
      const writes: Promise<number | undefined>[] = [];
      for (const [n, kind] of kinds.entries()) {
        writes.push(WRITE_KINDS[kind]!(client, key, n));
        if (prng.chance(0.5)) await scheduler.sleep(prng.pick([0.1, 1, 3, 25]));
      }
      checks.push(Promise.all(writes).then((revisions) => swapsIn(client, key, kinds, revisions)));
    }
    const problems = (await Promise.all(checks)).flat();
    await client.close();
    return problems;
  }
}

async function swapsIn(
  client: BinaryClient,
  key: string,
  kinds: readonly string[],
  revisions: readonly (number | undefined)[],
): Promise<string[]> {
  const changes = revisions.filter((revision) => revision !== undefined);
  const isRising = changes.every((revision, i) => revision > (changes[i - 1] ?? 0));
  // A deletion finds nothing exactly if the write before it was a deletion too.
  const deletionsFit = revisions.every(
    (revision, i) => (revision === undefined) === (kinds[i] === 'delete' && kinds[i - 1] === 'delete'),
  );
  const last = (await client.get<{ n: number }>(key))?.value.n;
  if (isRising && deletionsFit && last === (kinds.at(-1) === 'delete' ? undefined : kinds.length - 1)) return [];
  const ranks = revisions.map((revision) => changes.filter((other) => other <= (revision ?? 0)).length || '-');
  return [`${key} has got ${kinds.join()} in the order ${ranks.join()}`];
}
