// A program that does not await its writes expects each key to end with its last write. On a healthy cluster the client
// still changes connections, leaders move as planned, and writes wait at many places. This run plays a scene for each
// place (write-waits.ts), and checks rule one-client-keeps-its-order.

import { errorOrThrow } from '../../../src/base/errors.ts';
import type { BinaryClient } from '../../../src/client/client.ts';
import { ServingCluster } from './serving-cluster.ts';
import { SCENES, type Scene, type SceneName, type Write } from './write-waits.ts';

const HISTORY_WINDOW_MS = 20_000;

export interface WriteOrderRun {
  readonly seed: number;
  readonly partitions: number;
  /** Default: all scenes. */
  readonly scenes?: readonly SceneName[];
}

const WRITES: Readonly<Record<string, Write>> = {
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

/** Returns the swapped writes of each scene that has any. Throws if a write fails. */
export async function runWriteOrder({ seed, partitions, scenes }: WriteOrderRun): Promise<Map<SceneName, string[]>> {
  const world = new World(seed, partitions, HISTORY_WINDOW_MS);
  const swaps = new Map<SceneName, string[]>();
  try {
    await world.startServing();
    for (const name of scenes ?? (Object.keys(SCENES) as SceneName[])) {
      const problems = await world.run(world.playScene(name, SCENES[name]));
      if (problems.length > 0) swaps.set(name, problems.slice(0, 3));
    }
    return swaps;
  } finally {
    world.cluster.stopAll();
  }
}

class World extends ServingCluster {
  async playScene(name: string, scene: Scene): Promise<string[]> {
    let isOver = false;
    for (const { running } of this.cluster.hosts) {
      const { groups, leadership } = running!.node.host;
      for (const group of groups) leadership.pinWhile(group, () => scene.isBurst === true && !isOver);
    }
    const prefix = scene.hasOneTag ? `{${name}}:` : `${name}:`;
    const routings = scene.isBurst ? [this.prng.chance(0.5)] : [true, true, false];
    const programs = routings.map((routing, i) => ({
      program: this.program(`${name}${i}`, [this.prng.pick([...this.cluster.names])], routing),
      keys: Array.from({ length: scene.keyCount }, (_, number) => `${prefix}${i}:${number}`),
    }));
    const keys = programs.flatMap((each) => each.keys);
    const client = this.program(`${name}-stage`, this.cluster.names, false).connect();
    await Promise.all(keys.map((key) => client.put(key, {})));
    const loops: Promise<void>[] = [];
    const loop = async (step: () => Promise<unknown>): Promise<void> => {
      while (!isOver) await step();
    };
    const waiting = await scene.begin({ world: this, client, prefix, keys, repeat: (step) => loops.push(loop(step)) });
    const moves = scene.isBurst ? null : this.beginLeaderMoves();
    const plays = programs.map((each) => this.play(each.program.connect(), each.keys, scene, waiting ?? null));
    const played = Promise.all(plays).finally(() => (isOver = true));
    const [problems] = await Promise.all([played, ...loops]);
    moves?.cancel();
    await client.close();
    return problems.flat();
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

  /** Each key gets a few writes in a row, and then no more, so that no later write hides a swap. */
  async play(client: BinaryClient, keys: readonly string[], scene: Scene, waiting: Write | null): Promise<string[]> {
    const { prng, scheduler } = this;
    const others = scene.kinds ?? Object.keys(WRITES);
    const drawKind = (): string => (waiting !== null && prng.chance(0.5) ? 'waiting' : prng.pick([...others]));
    const checks: Promise<string[]>[] = [];
    for (const key of keys) {
      const kinds = Array.from({ length: scene.writesPerKey }, drawKind);
      const writes: Promise<number | undefined>[] = [];
      for (const [n, kind] of kinds.entries()) {
        writes.push((WRITES[kind] ?? waiting!)(client, key, n));
        if (!scene.isBurst && prng.chance(0.5)) await scheduler.sleep(prng.pick([0.1, 1, 3, 25]));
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
  let newest = 0;
  const swapped = revisions.findIndex((revision, i) => {
    // A deletion finds nothing exactly if the write before it was a deletion too.
    const findsNothing = kinds[i] === 'delete' && kinds[i - 1] === 'delete';
    const fits = findsNothing ? revision === undefined : revision !== undefined && revision > newest;
    newest = revision ?? newest;
    return !fits;
  });
  const last = (await client.get<{ n: number }>(key))?.value.n;
  if (swapped < 0 && last === (kinds.at(-1) === 'delete' ? undefined : kinds.length - 1)) return [];
  const changes = revisions.filter((revision) => revision !== undefined).sort((a, b) => a - b);
  const writes = kinds.map((kind, n) => `${kind} ${n} at rank ${changes.indexOf(revisions[n] ?? 0) + 1 || '-'}`);
  const first = Math.max(0, swapped - 3);
  return [`${key} has got ${writes.slice(first, first + 7).join(', ')}, and ends with ${last}`];
}
