import fs from 'node:fs';
import path from 'node:path';
import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { root, runTool } from '../runner/child.ts';
import { KEY_COUNT } from '../runner/data-set.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure } from '../runner/statistics.ts';

const PUTS_PER_SECOND = 2000;
/** A backup writes a file in this time, so each round has one. */
const ROUND_SECONDS = 5;
/** A p99 varies more than a rate. */
const MORE_ROUNDS = 3;

async function p99Ms({ clientPort: port }: CairnNode, seconds: number): Promise<number> {
  const load = { op: 'put', port, connections: 16, pipeline: 64, keys: KEY_COUNT, seconds } as const;
  return (await binaryLoad({ ...load, ratePerSecond: PUTS_PER_SECOND })).p99Ms;
}

async function perSecond({ clientPort: port }: CairnNode, seconds: number): Promise<number> {
  return (await binaryLoad({ op: 'put', port, connections: 50, pipeline: 1, keys: KEY_COUNT, seconds })).perSecond;
}

async function run({ folder, quick, rounds, seconds, wants, say }: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const nodes = [await startCairn(path.join(folder, 'with')), await startCairn(path.join(folder, 'without'))] as const;
  const place = path.join(folder, 'place');
  fs.mkdirSync(place);
  const management = new URL(nodes[0].managementUrl).host;
  await runTool(process.execPath, [
    path.join(root, 'dist/src/cli/cairn.js'),
    'backup',
    'start',
    place,
    '--management',
    management,
  ]);
  const names = ['with a backup', 'without one'] as const;
  const both = (measure: typeof p99Ms, count: number, length: number): Promise<number[][]> => {
    const contestants = nodes.map((node, i) => ({ name: names[i]!, run: (each: number) => measure(node, each) }));
    return interleave(count, length, contestants, say);
  };
  const [rate = [], plainRate = []] = await both(perSecond, rounds, seconds);
  const rateFigure = ratioFigure(
    'backup-rate',
    'binary PUT, 50 clients x1, while a backup copies the changes',
    { reach: 0.8, aim: 0.9, better: 'higher', stretch: true },
    { name: names[0], unit: '/s', rounds: rate },
    { name: names[1], unit: '/s', rounds: plainRate },
  );
  if (!wants('backup-p99')) return [rateFigure];
  const [p99 = [], plainP99 = []] = await (quick
    ? both(p99Ms, rounds, seconds)
    : both(p99Ms, MORE_ROUNDS * rounds, ROUND_SECONDS));
  await Promise.all(nodes.map(({ child }) => child.stop()));
  return [
    ratioFigure(
      'backup-p99',
      `PUT p99 at ${PUTS_PER_SECOND.toLocaleString('en')}/s while a backup copies the changes`,
      { reach: 1.2, aim: 1.1, better: 'lower' },
      { name: names[0], unit: 'ms', rounds: p99 },
      { name: names[1], unit: 'ms', rounds: plainP99 },
    ),
    rateFigure,
  ];
}

export const backup: Row = { name: 'backup', title: 'what PUTs notice of a backup that runs all the time', run };
