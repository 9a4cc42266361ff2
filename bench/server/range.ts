import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { compact, KEY_COUNT, rangeKeyOf } from '../runner/data-set.ts';
import { etcdRange } from '../runner/etcd-requests.ts';
import { Etcd } from '../runner/etcd.ts';
import { httpLoad, httpLoadTool } from '../runner/http-load.ts';
import type { Bar, Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure } from '../runner/statistics.ts';
import { fillBinary } from './binary-get.ts';

const CONNECTIONS = 8;
const ITEMS = 100;
/** All load generators start a range at a multiple of this. */
const KEYS_PER_PREFIX = 1000;
const BAR: Bar = { reach: 1.5, aim: 3, better: 'higher' };

/** The states of the data, each made from the one before. Both stores keep the old versions. */
const STATES = [
  { name: 'memory', title: 'from memory', writes: 0, compacts: false },
  { name: 'tables', title: 'from tables', writes: 0, compacts: true },
  { name: 'overwritten', title: 'from tables, with 3 newer versions in memory', writes: 3, compacts: false },
  { name: 'versions', title: 'from tables, each key written 4 times', writes: 0, compacts: true },
] as const;

/** Measures one node of Cairn and one of etcd with the same items. */
async function run({ folder, quick, rounds, seconds, wants, say }: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const etcd = await Etcd.start(folder, 1);
  const node = await startCairn(folder);
  await fillBinary(node.clientPort, KEY_COUNT);
  const items = await itemsOf(node);
  await etcd.fill(items);
  const ranges = etcd.requests((prng) => {
    const first = prng.below(KEY_COUNT / KEYS_PER_PREFIX) * KEYS_PER_PREFIX;
    return etcdRange(rangeKeyOf(first), rangeKeyOf(first + ITEMS), ITEMS, items[first]![1].length);
  }, CONNECTIONS);
  const figures: Figure[] = [];
  for (const { name, title, writes, compacts } of quick ? STATES.slice(1, 2) : STATES) {
    for (let i = 0; i < writes; i++) await Promise.all([fillBinary(node.clientPort, KEY_COUNT), etcd.fill(items)]);
    if (compacts) await compact(node);
    if (!wants(`range-http-${name}`)) continue;
    const [http = [], binary = [], theirs = []] = await interleave(
      rounds,
      seconds,
      [
        {
          name: `Cairn HTTP, ${title}`,
          run: (duration) => httpLoad('RANGE', node.httpUrl, CONNECTIONS, duration),
        },
        {
          name: `Cairn binary, ${title}`,
          run: async (duration) => {
            const load = { op: 'range', port: node.clientPort, connections: CONNECTIONS, pipeline: 1 } as const;
            return (await binaryLoad({ ...load, keys: KEY_COUNT, seconds: duration })).perSecond;
          },
        },
        {
          name: 'etcd',
          run: async (duration) => (await ranges.round(duration)).perSecond,
        },
      ],
      say,
    );
    for (const [protocol, ours] of Object.entries({ [`HTTP (${httpLoadTool()})`]: http, 'binary protocol': binary })) {
      figures.push(
        ratioFigure(
          `range-${ours === http ? 'http' : 'binary'}-${name}`,
          `range of ${ITEMS} items ${title}, ${CONNECTIONS} connections, ${protocol}`,
          BAR,
          { name: 'Cairn', unit: '/s', rounds: ours },
          { name: 'etcd over gRPC', unit: '/s', rounds: theirs },
        ),
      );
    }
  }
  await Promise.all([node.child.stop(), etcd.stop()]);
  return figures;
}

/** All items of the node: the key, and the value as JSON text. */
async function itemsOf({ httpUrl }: CairnNode): Promise<[string, string][]> {
  const answer = await fetch(`${httpUrl}/api/v1/kv/range?prefix=key`, { headers: { accept: 'application/x-ndjson' } });
  const lines = (await answer.text()).trim().split('\n').slice(0, -1);
  if (lines.length !== KEY_COUNT) throw new Error(`expected ${KEY_COUNT} items, found ${lines.length}`);
  return lines.map((line) => {
    const { key, value } = JSON.parse(line) as { key: string; value: unknown };
    return [key, JSON.stringify(value)];
  });
}

export const range: Row = {
  name: 'range',
  title: `ranges of ${ITEMS} items, from memory and from tables, against etcd`,
  run,
};
