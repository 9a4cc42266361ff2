// The two targets in the set-up that users run: three nodes with TLS and users. The nodes and the client share the
// cores, so the measured rate says little. The row measures CPU time, and computes the rate at which the busiest node
// would fill a core of its own.
import { CairnClient } from '../../../src/client/index.js';
import { microsecondsPerCall } from '../../runner/call-cost.js';
import { KEY_COUNT, userKeyOf, valueOf } from '../../runner/data-set.js';
import { seriesText } from '../../runner/report.js';
import type { Bench, Figure, Row } from '../../runner/row.js';
import { startSecureCluster } from '../../runner/secure-cluster.js';
import { plainFigure, sum } from '../../runner/statistics.js';
import { randomKey, type Operation } from './loads.js';
import { OPERATIONS, secureFigureName } from './report.js';

const WARM_UP_SECONDS = 6;
const KEYS_PER_BATCH = 1000;
const VALUE = valueOf(30);

function figureOf(operation: Operation, rounds: readonly (readonly number[])[]): Figure {
  const { title, target } = OPERATIONS[operation];
  const busiest = rounds.map((byNode) => Math.max(...byNode));
  const rates = busiest.map((microseconds) => 1e6 / microseconds);
  const costs = [
    { name: 'all nodes', unit: 'µs', rounds: rounds.map(sum) },
    { name: 'the busiest node', unit: 'µs', rounds: busiest },
  ];
  return {
    ...plainFigure(secureFigureName(operation), `${title}, computed for one core per node`, '/s', rates),
    bar: { reach: target, aim: target, better: 'higher' },
    against: costs.map((cost) => `${cost.name}: ${seriesText(cost)}`).join(', '),
    costs,
  };
}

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
      bench.report(figureOf(operation, rounds));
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
