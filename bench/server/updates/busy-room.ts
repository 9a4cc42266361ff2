// 64 rivals change one key, or append to one room, on three nodes. An update and an append must cost little more than
// the merge patch and the transaction that write the same bytes, and no call may fail or be repeated.
import { CairnClient } from '../../../src/client/index.ts';
import { startCairnCluster, type CairnCluster } from '../../runner/cairn-cluster.ts';
import { microsecondsPerCall } from '../../runner/call-cost.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, plainFigure, ratioFigure, sum } from '../../runner/statistics.ts';
import { MESSAGE, roomDocument } from './room.ts';

const RIVALS = 64;
const WARM_UP_SECONDS = 4;
const ROOM = 'room:{7}';
const COST_BAR: Bar = { reach: 1.3, aim: 1, better: 'lower' };
const NONE_BAR: Bar = { reach: 0, aim: 0, better: 'lower' };

interface Call {
  readonly title: string;
  /** `number` counts the calls. */
  readonly send: (client: CairnClient, number: number) => Promise<unknown>;
}

interface Pair {
  readonly name: string;
  /** The kind of both calls in the nodes' metrics. */
  readonly kind: 'patch' | 'txn';
  readonly ours: Call;
  readonly reference: Call;
}

const PAIRS: readonly Pair[] = [
  {
    name: 'update',
    kind: 'patch',
    ours: {
      title: 'an update of a 2 KB document',
      send: (client, number) => client.update(ROOM, { $set: { topic: `topic ${number}` }, $inc: { 'stats.joins': 1 } }),
    },
    reference: {
      title: 'the equal merge patch',
      send: (client, number) => client.patch(ROOM, { topic: `topic ${number}`, stats: { joins: number } }),
    },
  },
  {
    name: 'append',
    kind: 'txn',
    ours: {
      title: 'an append',
      send: (client) => client.append(`${ROOM}:message:`, MESSAGE, { counter: `${ROOM}:last` }),
    },
    reference: {
      title: 'a transaction with an increment and a put',
      send: (client, number) =>
        client.txn({
          success: [
            { increment: `${ROOM}:count` },
            { put: `${ROOM}:posting:${String(number).padStart(16, '0')}`, value: MESSAGE },
          ],
        }),
    },
  },
];

/** The requests of this kind that the nodes have answered, with or without an error. */
async function requestCount({ nodes }: CairnCluster, kind: string): Promise<number> {
  const lines = new RegExp(`^cairn_tcp_requests_total\\{kind="${kind}",.*\\} (\\d+)`, 'gm');
  const texts = await Promise.all(
    nodes.map(async ({ managementUrl }) => (await fetch(`${managementUrl}/metrics`)).text()),
  );
  return sum([...texts.join('\n').matchAll(lines)].map(([, count]) => Number(count)));
}

async function measure(bench: Bench, cluster: CairnCluster, client: CairnClient, pair: Pair): Promise<Figure[]> {
  const { name, kind, ours, reference } = pair;
  const processes = cluster.nodes.map(({ child }) => child);
  const requestsBefore = await requestCount(cluster, kind);
  let [calls, failures] = [0, 0];
  const contestants = [ours, reference].map(({ title, send }) => {
    const call = (): Promise<unknown> => send(client, ++calls).catch(() => failures++);
    const run = async (seconds: number): Promise<number> =>
      sum(await microsecondsPerCall(processes, call, seconds, RIVALS));
    return { name: `µs for ${title}`, run };
  });
  if (!bench.quick) for (const { run } of contestants) await run(WARM_UP_SECONDS);
  const [costs = [], referenceCosts = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
  const repeats = (await requestCount(cluster, kind)) - requestsBefore - calls;
  const troubles = `calls that failed or were repeated, of ${calls.toLocaleString('en')}`;
  return [
    ratioFigure(
      `busy-room-${name}`,
      `CPU time of all nodes for ${ours.title}, ${RIVALS} rivals`,
      COST_BAR,
      { name: ours.title, unit: 'µs', rounds: costs },
      { name: reference.title, unit: 'µs', rounds: referenceCosts },
    ),
    { ...plainFigure(`busy-room-${name}-repeats`, troubles, '', [failures + Math.abs(repeats)]), bar: NONE_BAR },
  ];
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const cluster = await startCairnCluster(bench);
  const client = new CairnClient({ endpoints: cluster.nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
  const figures: Figure[] = [];
  try {
    await client.put(ROOM, roomDocument());
    for (const pair of PAIRS.filter(({ name }) => bench.wants(`busy-room-${name}`)))
      figures.push(...(await measure(bench, cluster, client, pair)));
  } finally {
    await client.close();
  }
  return figures;
}

export const busyRoom: Row = {
  name: 'busy-room',
  title: 'three nodes: updates of one key and appends to one room by 64 rivals',
  run,
};
