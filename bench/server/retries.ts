import { CairnClient } from '../../src/client/index.ts';
import { SessionSlots } from '../../src/client/session-slots.ts';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { KEY_COUNT, valueOf } from '../runner/data-set.ts';
import { httpLoad } from '../runner/http-load.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure, type Contestant } from '../runner/statistics.ts';

const CONNECTIONS = 64;
const PUTS_IN_PROGRESS = 256;
/** The differences are small, so they take more rounds than others. */
const MORE_ROUNDS = 3;
/** Time for leaderships to follow the load, and for V8 to compile hot code. */
const SETTLING_SECONDS = 10;

/** Runs both in turn. `least`: the share of the plain rate that the repeatable write has to reach. */
async function compare(
  bench: Bench,
  name: string,
  title: string,
  least: number,
  contestants: readonly [repeatable: Contestant, plain: Contestant],
): Promise<Figure> {
  const { quick, rounds, seconds, say } = bench;
  if (!quick) for (const { run } of contestants) await run(SETTLING_SECONDS);
  const [ours = [], plain = []] = await interleave(quick ? rounds : MORE_ROUNDS * rounds, seconds, contestants, say);
  return ratioFigure(
    name,
    title,
    { reach: least, aim: 1, better: 'higher' },
    { name: contestants[0].name, unit: '/s', rounds: ours },
    { name: contestants[1].name, unit: '/s', rounds: plain },
  );
}

function withKey(bench: Bench, place: string, { httpUrl }: CairnNode): Promise<Figure> {
  return compare(bench, `retries-key-${place.replace(' ', '-')}`, `${place}: HTTP PUT with an Idempotency-Key`, 0.9, [
    { name: 'with a key', run: (seconds) => httpLoad('KEYED-PUT', httpUrl, CONNECTIONS, seconds) },
    { name: 'without one', run: (seconds) => httpLoad('PUT', httpUrl, CONNECTIONS, seconds) },
  ]);
}

async function withSessions(bench: Bench, place: string, nodes: readonly CairnNode[]): Promise<Figure> {
  const client = new CairnClient({ endpoints: nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
  try {
    return await compare(bench, `retries-sessions-${place.replace(' ', '-')}`, `${place}: put of the client`, 0.97, [
      { name: 'with sessions', run: (seconds) => putsPerSecond(client, seconds) },
      { name: 'without them', run: (seconds) => withoutNames(() => putsPerSecond(client, seconds)) },
    ]);
  } finally {
    await client.close();
  }
}

/** The client has no option for this. It sends a write without a session when it has no name left. */
async function withoutNames(run: () => Promise<number>): Promise<number> {
  const { take } = SessionSlots.prototype;
  SessionSlots.prototype.take = () => null;
  try {
    return await run();
  } finally {
    SessionSlots.prototype.take = take;
  }
}

async function putsPerSecond(client: CairnClient, seconds: number): Promise<number> {
  const value = valueOf(30);
  const startedMs = performance.now();
  let count = 0;
  const putAll = async (): Promise<void> => {
    while (performance.now() - startedMs < seconds * 1000)
      await client.put(`user:${(++count * 7919) % KEY_COUNT}`, value);
  };
  await Promise.all(Array.from({ length: PUTS_IN_PROGRESS }, putAll));
  return (count * 1000) / (performance.now() - startedMs);
}

async function measure(bench: Bench, place: string, nodes: readonly CairnNode[]): Promise<Figure[]> {
  const wantsSessions = bench.wants(`retries-sessions-${place.replace(' ', '-')}`);
  const sessions = wantsSessions ? [await withSessions(bench, place, nodes)] : [];
  return [...sessions, await withKey(bench, place, nodes[0]!)];
}

export const retries: readonly Row[] = [
  {
    name: 'retries-one-node',
    title: 'one node: what it costs that a write can be repeated',
    async run(bench) {
      const node = await startCairn(bench.folder);
      const figures = await measure(bench, 'one node', [node]);
      await node.child.stop();
      return figures;
    },
  },
  {
    name: 'retries-three-nodes',
    title: 'three nodes: what it costs that a write can be repeated',
    async run(bench) {
      const cluster = await startCairnCluster(bench);
      const figures = await measure(bench, 'three nodes', cluster.nodes);
      await cluster.stop();
      return figures;
    },
  },
];
