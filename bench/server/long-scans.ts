import path from 'node:path';
import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { runCommand, startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { KEY_COUNT, preload } from '../runner/data-set.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, median, plainFigure, ratioFigure, type Contestant } from '../runner/statistics.ts';

const KEYS = 1_000_000;
const CLIENTS = 64;
const PREFIX = 'item:';

async function count({ httpUrl }: CairnNode, expected: number): Promise<void> {
  const text = await (await fetch(`${httpUrl}/api/v1/kv/range?prefix=${PREFIX}&count=true`)).text();
  if ((JSON.parse(text) as { count?: number }).count !== expected)
    throw new Error(`expected a count of ${expected}, found ${text}`);
}

async function puts({ clientPort: port }: CairnNode, seconds: number): Promise<number> {
  return (await binaryLoad({ op: 'put', port, connections: CLIENTS, pipeline: 1, keys: KEY_COUNT, seconds })).perSecond;
}

/**
 * The rate of PUTs while one scan follows the other. A scan that only waits would cost them nothing,
 * so the PUTs go on until the last scan has ended, and the time of each scan is kept.
 */
function putsBeside(node: CairnNode, name: string, scan: () => Promise<unknown>, scanSeconds: number[]): Contestant {
  return {
    name: `PUT beside ${name}s`,
    async run(seconds) {
      const times: number[] = [];
      const scanning = { isWanted: true, isOver: false };
      const scans = async (): Promise<void> => {
        while (scanning.isWanted) {
          const start = performance.now();
          await scan();
          times.push((performance.now() - start) / 1000);
        }
      };
      const load = async (): Promise<number> => {
        const rate = await puts(node, seconds).finally(() => (scanning.isWanted = false));
        while (!scanning.isOver) await puts(node, 1);
        return rate;
      };
      const [rate] = await Promise.all([load(), scans().finally(() => (scanning.isOver = true))]);
      scanSeconds.push(median(times));
      return rate;
    },
  };
}

async function run({ folder, quick, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const keys = quick ? 10_000 : KEYS;
  const node = await startCairn(folder);
  await preload(node, keys, (number) => `${PREFIX}${number}`);
  const file = path.join(folder, 'export.ndjson');
  const scans = [
    { name: 'count', scan: () => count(node, keys), seconds: [] as number[] },
    { name: 'export', scan: () => runCommand(node, 'export', PREFIX, '--output', file), seconds: [] as number[] },
  ];
  const contestants: Contestant[] = [
    { name: 'PUT alone', run: (duration) => puts(node, duration) },
    ...scans.map((each) => putsBeside(node, each.name, each.scan, each.seconds)),
  ];
  const [alone = [], ...beside] = await interleave(rounds, seconds, contestants, say);
  await node.child.stop();
  const size = `${keys.toLocaleString('en')} keys`;
  return scans.flatMap(({ name, seconds: all }, i): Figure[] => {
    const times = all.slice(-rounds);
    return [
      ratioFigure(
        `put-beside-${name}`,
        `binary PUT, ${CLIENTS} clients, beside the ${name} of ${size}`,
        { reach: 0.5, aim: 0.8, better: 'higher' },
        { name: 'Cairn', unit: '/s', rounds: beside[i]! },
        { name: 'PUT alone', unit: '/s', rounds: alone },
      ),
      plainFigure(`${name}-beside-put`, `the ${name} of ${size} meanwhile`, 's', times),
    ];
  });
}

export const longScans: Row = { name: 'long-scans', title: 'PUTs while many keys are counted or exported', run };
