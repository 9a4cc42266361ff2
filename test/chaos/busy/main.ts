import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { partitionCountOf } from '../partition-count.ts';
import { loadAverage, type Say } from '../reporting.ts';
import { wholeNumber } from '../whole-number.ts';
import { BusyCluster } from './load.ts';
import { REQUESTS } from './requests.ts';

const ROUTES = Object.keys(REQUESTS);
const USAGE = `npm run chaos -- --busy [--nodes 3] [--connections 1000] [--rounds 10] [--routes A,B] [--seed K] [--partitions N]

For each data route in turn, all connections repeat a small request at one node. No request may fail.
The seed chooses only the number of partitions, as without --busy.

Routes: ${ROUTES.join(', ')}`;

interface Options {
  readonly nodes: number;
  readonly partitions: number;
  readonly connections: number;
  readonly rounds: number;
  readonly routes: readonly string[];
}

/** `npm run chaos -- --busy`. Returns the exit code. */
export async function busyMain(parameters: readonly string[], out: Say): Promise<number> {
  if (parameters.includes('--help')) {
    out(`${USAGE}\n`);
    return 0;
  }
  let options: Options;
  try {
    options = readOptions(parameters);
  } catch (error) {
    out(`${(error as Error).message}\n\n${USAGE}\n`);
    return 2;
  }
  const directory = mkdtempSync(join(tmpdir(), 'cairn-busy-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  const cluster = await BusyCluster.start(directory, { ...options, requestTimeout: '10s' });
  let failed = 0;
  try {
    await cluster.prepare();
    for (const route of options.routes) {
      const { requests, errors, slowestMs } = await cluster.repeat(route, options.rounds);
      out(`${route.padEnd(16)} ${requests} requests, ${errors.length} errors, slowest ${slowestMs.toFixed(0)} ms\n`);
      if (errors.length > 0) out(`  ${errors[0]}\n`);
      failed += errors.length;
    }
  } finally {
    await cluster.stop();
  }
  out(`${loadAverage()}\n${failed} requests failed with ${options.partitions} partitions\n`);
  return failed === 0 ? 0 : 1;
}

function readOptions(parameters: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      busy: { type: 'boolean' },
      nodes: { type: 'string', default: '3' },
      seed: { type: 'string', default: '1' },
      partitions: { type: 'string' },
      connections: { type: 'string', default: '1000' },
      rounds: { type: 'string', default: '10' },
      routes: { type: 'string', default: ROUTES.join() },
    },
  });
  const routes = values.routes.split(',');
  const unknown = routes.find((route) => !ROUTES.includes(route));
  if (unknown !== undefined) throw new Error(`--routes: there is no route "${unknown}"`);
  return {
    nodes: wholeNumber('nodes', values.nodes, 1, 9),
    partitions: partitionCountOf(values.partitions, wholeNumber('seed', values.seed, 0, Number.MAX_SAFE_INTEGER)),
    connections: wholeNumber('connections', values.connections, 1, 10_000),
    rounds: wholeNumber('rounds', values.rounds, 1, 10_000),
    routes,
  };
}
