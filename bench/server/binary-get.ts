import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { startCairn } from '../runner/cairn-node.ts';
import { KEY_COUNT } from '../runner/data-set.ts';
import { redisBenchmark, startRedis } from '../runner/redis.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure } from '../runner/statistics.ts';

const keys = KEY_COUNT;

/** Stores the keys that the load generator reads. */
export async function fillBinary(port: number, keyCount: number): Promise<void> {
  await binaryLoad({
    op: 'put',
    port,
    connections: 4,
    pipeline: 64,
    keys: keyCount,
    requests: keyCount,
    sequential: true,
  });
}

async function againstRedis({ folder, quick, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const redis = await startRedis(folder, 'memory');
  const node = await startCairn(folder);
  await fillBinary(node.clientPort, keys);
  // redis-benchmark sets random keys. Three times as many sets as keys leave one key in twenty
  // absent.
  await redisBenchmark(redis, 'set', 16, 16, 3 * keys);
  const figures: Figure[] = [];
  for (const { connections, pipeline, bar, requests } of [
    { connections: 50, pipeline: 1, bar: { reach: 0.85, aim: 1, better: 'higher' }, requests: 150_000 },
    {
      connections: 16,
      pipeline: 16,
      bar: { reach: 0.6, aim: 1, better: 'higher' },
      requests: 1_000_000,
    },
  ] as const) {
    const [ours = [], theirs = []] = await interleave(
      rounds,
      seconds,
      [
        {
          name: `Cairn binary GET ${connections} x${pipeline}`,
          run: async (duration) =>
            (await binaryLoad({ op: 'get', port: node.clientPort, connections, pipeline, keys, seconds: duration }))
              .perSecond,
        },
        {
          name: `Redis GET ${connections} x${pipeline}`,
          run: async () => await redisBenchmark(redis, 'get', connections, pipeline, quick ? requests / 10 : requests),
        },
      ],
      say,
    );
    figures.push(
      ratioFigure(
        `binary-get-redis-${connections}x${pipeline}`,
        `binary GET, ${connections} clients x${pipeline}${pipeline === 1 ? '' : ' against Redis'}`,
        bar,
        { name: 'Cairn', unit: '/s', rounds: ours },
        { name: 'Redis GET', unit: '/s', rounds: theirs },
      ),
    );
  }
  await Promise.all([node.child.stop(), redis.child.stop()]);
  return figures;
}

export const binaryGetRedis: Row = { name: 'binary-get-redis', title: 'binary GET against Redis', run: againstRedis };
