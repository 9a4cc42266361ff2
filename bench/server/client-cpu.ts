// What a call costs the application: the TypeScript client beside ioredis. Both run at the same time, each in a process
// of its own, so a change in the machine's speed affects both alike.
import path from 'node:path';
import type { CallPlan } from '../peers/calling-application.ts';
import { startCairn } from '../runner/cairn-node.ts';
import { root, runTool } from '../runner/child.ts';
import { KEY_COUNT, preload, userKeyOf, valueOf } from '../runner/data-set.ts';
import { startRedis } from '../runner/redis.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { ratioFigure } from '../runner/statistics.ts';

const WARM_UP_MS = 5000;

async function preloadRedis(port: number): Promise<void> {
  const { Redis } = await import('ioredis6');
  const redis = new Redis({ host: '127.0.0.1', port });
  await redis.mset(new Map(Array.from({ length: KEY_COUNT }, (_, i) => [userKeyOf(i), JSON.stringify(valueOf(i))])));
  await redis.quit();
}

async function costsOf(plan: CallPlan): Promise<number[]> {
  const program = path.join(root, 'dist/bench/peers/calling-application.js');
  return JSON.parse(await runTool(process.execPath, [program, JSON.stringify(plan)])) as number[];
}

async function run({ folder, quick, rounds, seconds }: Bench): Promise<readonly Figure[]> {
  const redis = await startRedis(folder, 'synced');
  const node = await startCairn(folder);
  await Promise.all([preload(node), preloadRedis(redis.port)]);
  const figures: Figure[] = [];
  for (const call of ['get', 'put'] as const) {
    const plan = { call, rounds, seconds, startMs: Date.now() + (quick ? 0 : WARM_UP_MS) };
    const [ours, theirs] = await Promise.all([
      costsOf({ ...plan, client: 'cairn', port: node.clientPort }),
      costsOf({ ...plan, client: 'ioredis', port: redis.port }),
    ]);
    figures.push(
      ratioFigure(
        `client-cpu-${call}`,
        `the client's CPU time for a ${call}`,
        { reach: 1.1, aim: 0.7, better: 'lower' },
        { name: 'Cairn', unit: 'µs', rounds: ours },
        { name: 'ioredis', unit: 'µs', rounds: theirs },
      ),
    );
  }
  await Promise.all([node.child.stop(), redis.child.stop()]);
  return figures;
}

export const clientCpu: Row = { name: 'client-cpu', title: 'CPU time of the TypeScript client against ioredis', run };
