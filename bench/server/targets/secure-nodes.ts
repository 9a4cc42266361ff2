// A quick check of the two targets on three nodes with TLS and users. The page takes its rates from `everyday-calls`.
import { CairnClient } from '../../../src/client/index.ts';
import { microsecondsPerCall } from '../../runner/call-cost.ts';
import { KEY_COUNT, userKeyOf, valueOf } from '../../runner/data-set.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { startSecureCluster } from '../../runner/secure-cluster.ts';
import { computedRate } from './computed-rate.ts';
import { randomKey } from './loads.ts';

const WARM_UP_SECONDS = 6;
const KEYS_PER_BATCH = 1000;
const VALUE = valueOf(30);

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { nodes, credentials } = await startSecureCluster(bench.folder);
  const processes = nodes.map(({ child }) => child);
  const endpoints = nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`);
  const client = new CairnClient({ endpoints, ...credentials });
  try {
    for (let first = 0; first < KEY_COUNT; first += KEYS_PER_BATCH) {
      await client.batch(
        Array.from({ length: KEYS_PER_BATCH }, (_, i) => ({ put: userKeyOf(first + i), value: VALUE })),
      );
    }
    const calls = { read: () => client.get(randomKey()), write: () => client.put(randomKey(), VALUE) };
    // The reads come first, so that the flushes and compactions of the writes do not count as their CPU time.
    for (const operation of ['read', 'write'] as const) {
      if (!bench.quick) await microsecondsPerCall(processes, calls[operation], WARM_UP_SECONDS);
      const rounds: number[][] = [];
      while (rounds.length < bench.rounds)
        rounds.push(await microsecondsPerCall(processes, calls[operation], bench.seconds));
      bench.report(computedRate(`secure-nodes-${operation}`, operation, rounds));
    }
  } finally {
    await client.close();
  }
  return [];
}

export const secureNodes: Row = {
  name: 'secure-nodes',
  title: 'three nodes with TLS and users: CPU time of a read and a write, and the rates for one core per node',
  run,
};
