import path from 'node:path';
import { startCairn, type CairnNode } from './cairn-node.ts';
import { localPort } from './loopback.ts';
import type { Bench } from './row.ts';
import { sum } from './statistics.ts';

/** The count for rows that are about several partitions, and the default of the releases without splits. */
export const MANY_PARTITIONS = 64;
const READY_LIMIT_MS = 60_000;
/** Leaderships move one after the other, and figures from before that are of no use. */
const BALANCED_LIMIT_MS = 25_000;
/** The leaderships of a node, as a multiple of the average: of 64 partitions on three nodes at most 24. */
const MAX_IMBALANCE = 9 / 8;
const POLL_MS = 200;

interface Status {
  readonly nodes: readonly { readonly id: string; readonly partitionsLed: number }[];
  readonly partitions: readonly { readonly leader: string | null }[];
}

export interface CairnCluster {
  readonly nodes: readonly CairnNode[];
  /** The ids of `nodes`. */
  readonly names: readonly string[];
  /** By partition: the place of its leader in `nodes`. The first node stands for a leader that is not known. */
  leaders(): Promise<readonly number[]>;
  stop(): Promise<void>;
}

interface ClusterSetting extends Pick<Bench, 'folder' | 'quick' | 'say' | 'partitions'> {
  /** The folder with the dist/ to run. Default: today's build. */
  readonly build?: string | undefined;
  /** Returns the launcher of the next node, as `startCairn` takes it. */
  readonly launcher?: () => readonly string[];
}

/**
 * Starts the nodes and waits until their leaderships are spread, except in a quick run. Without `partitions`, the nodes
 * choose the count.
 */
export async function startCairnCluster(
  setting: ClusterSetting,
  partitions = setting.partitions,
  flags: readonly string[] = [],
  size = 3,
): Promise<CairnCluster> {
  const { folder, quick, say, build } = setting;
  const names = Array.from({ length: size }, (_, i) => `n${i + 1}`);
  const firstPort = await localPort(size);
  const members = names.map((name, i) => `${name}=127.0.0.1:${firstPort + i}`).join(',');
  const nodes = await Promise.all(
    names.map((name, i) =>
      startCairn(
        path.join(folder, name),
        [
          `--node-id=${name}`,
          `--peer-port=${firstPort + i}`,
          `--cluster=${members}`,
          ...(partitions === undefined ? [] : [`--partitions=${partitions}`]),
          ...flags,
        ],
        build,
        setting.launcher?.(),
      ),
    ),
  );
  await until(READY_LIMIT_MS, 'all nodes to be ready', async () => {
    const answers = await Promise.all(nodes.map(({ managementUrl }) => fetch(`${managementUrl}/readyz`)));
    return answers.every(({ ok }) => ok);
  });
  const status = async (): Promise<Status> =>
    (await fetch(`${nodes[0]!.managementUrl}/api/v1/cluster`)).json() as Promise<Status>;
  let led: readonly number[] = [];
  const balanced = async (): Promise<boolean> => {
    const current = await status();
    const count = current.partitions.length;
    led = current.nodes.map(({ partitionsLed }) => partitionsLed);
    const mostLed = Math.max(Math.ceil(count / size), (MAX_IMBALANCE * count) / size);
    return sum(led) >= count && Math.max(...led) <= mostLed;
  };
  await until(quick ? 0 : BALANCED_LIMIT_MS, 'spread leaderships', balanced).catch((error: Error) => {
    if (!quick) say(error.message);
  });
  say(`${size} nodes lead ${led.join(', ')} partitions`);
  return {
    nodes,
    names,
    leaders: async () => (await status()).partitions.map(({ leader }) => Math.max(0, names.indexOf(leader ?? ''))),
    async stop() {
      for (const { child } of nodes) await child.stop();
    },
  };
}

async function until(limitMs: number, what: string, holds: () => Promise<boolean>): Promise<void> {
  const end = performance.now() + limitMs;
  while (!(await holds().catch(() => false))) {
    if (performance.now() > end) throw new Error(`expected ${what} within ${limitMs / 1000} s`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
