// Loads that send requests to every node of a cluster.
import { CairnClient } from '../../src/client/index.ts';
import type { CairnCluster } from './cairn-cluster.ts';
import { preload, rangeKeyOf } from './data-set.ts';
import { wrk } from './http-load.ts';
import { sum } from './statistics.ts';

export const CLUSTER_KEYS = 50_000;
export const CALLS_PER_NODE = 64;
export const RANGES_PER_NODE = 8;

/** Loads every node of the cluster, and resolves with the number of requests. */
export type Send = (cluster: CairnCluster, seconds: number) => Promise<number>;

export function byClient(call: (client: CairnClient, key: string) => Promise<unknown>): Send {
  return async ({ nodes }, seconds) => {
    const client = new CairnClient({ endpoints: nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
    const endMs = performance.now() + seconds * 1000;
    let requests = 0;
    const callUntilEnd = async (): Promise<void> => {
      for (; performance.now() < endMs; requests++)
        await call(client, rangeKeyOf(Math.floor(Math.random() * CLUSTER_KEYS)));
    };
    try {
      await Promise.all(Array.from({ length: nodes.length * CALLS_PER_NODE }, callUntilEnd));
    } finally {
      await client.close();
    }
    return requests;
  };
}

export function overHttp(call: 'GET' | 'PUT' | 'RANGE', connections: number): Send {
  return async ({ nodes }, seconds) => {
    const results = await Promise.all(
      nodes.map(({ httpUrl }) => {
        const env = { CALL: call, KEYS: String(CLUSTER_KEYS), SEED: String(Math.floor(Math.random() * 2 ** 31)) };
        return wrk('random-key', httpUrl, connections, seconds, env);
      }),
    );
    return sum(results.map(({ requests }) => requests));
  };
}

/** Every node gets an equal share, because leaderships follow writes that arrive at one node. */
export async function loadKeys({ nodes }: CairnCluster): Promise<void> {
  const share = Math.ceil(CLUSTER_KEYS / nodes.length);
  await Promise.all(nodes.map((node, i) => preload(node, share, (number) => rangeKeyOf(i * share + number))));
}
