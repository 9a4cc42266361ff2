import { CairnClient } from '../../src/client/index.ts';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { metric, startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { preload } from '../runner/data-set.ts';
import { httpLoad, httpLoadTool } from '../runner/http-load.ts';
import type { Bar, Bench, Figure, Row, Series } from '../runner/row.ts';
import { interleave, median, percentile, ratioFigure } from '../runner/statistics.ts';
import { Watchers } from '../runner/watchers.ts';

const MANY = 10_000;
/** A node allows 64. */
const ON_ONE_CONNECTION = 60;
const MEGABYTE = 1 << 20;
const PUTS_IN_PROGRESS = 16;
/** So many puts a second: each is to be seen alone. */
const PAUSE_MS = 2;
const VALUE = { name: 'x'.repeat(60), n: 1 };

const DELAY_BAR: Bar = { reach: 20, aim: 5, better: 'lower' };
const RATE_BAR: Bar = { reach: 10_000, aim: 100_000, better: 'higher' };

function figure(name: string, title: string, bar: Bar, unit: Figure['unit'], ours: Series): Figure {
  return { name, title, against: '', value: median(ours.rounds), unit, bar, ours, reference: null };
}

/** Watches over the binary protocol, which share connections. Returns what closes them. */
async function openBinary({ clientPort }: CairnNode, count: number): Promise<() => Promise<unknown>> {
  const clients: CairnClient[] = [];
  const begun: Promise<void>[] = [];
  for (let i = 0; i < count; i++) {
    if (i % ON_ONE_CONNECTION === 0) clients.push(new CairnClient({ endpoints: [`127.0.0.1:${clientPort}`] }));
    begun.push(follow(clients.at(-1)!, `other:${i}`));
  }
  await Promise.all(begun);
  return () => Promise.all(clients.map((client) => client.close()));
}

/** Resolves when the node has told the watch its first progress. The watch goes on. */
function follow(client: CairnClient, key: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const run = async (): Promise<void> => {
      for await (const _ of client.watch({ key, progress: true })) resolve();
    };
    // When the client closes, this rejects a promise that was resolved long ago.
    run().catch(reject);
  });
}

/** What watches of other keys cost writes, and how much memory they take. */
async function idleWatches({ quick, rounds, seconds, say }: Bench, node: CairnNode): Promise<readonly Figure[]> {
  const count = quick ? 100 : MANY;
  const memory: number[] = [];
  const resident = (): Promise<number> => metric(node, 'process_resident_memory_bytes');
  const watched = async (duration: number): Promise<number> => {
    const before = await resident();
    const watchers = await Watchers.open(node.httpUrl, count, (i) => `key=other:${i}`);
    memory.push(((await resident()) - before) / MEGABYTE);
    const perSecond = await httpLoad('PUT', node.httpUrl, 64, duration);
    watchers.close();
    return perSecond;
  };
  const watchedBinary = async (duration: number): Promise<number> => {
    const close = await openBinary(node, count);
    const perSecond = await httpLoad('PUT', node.httpUrl, 64, duration);
    await close();
    return perSecond;
  };
  const [without = [], beside = [], besideBinary = []] = await interleave(
    rounds,
    seconds,
    [
      { name: 'PUT', run: (duration) => httpLoad('PUT', node.httpUrl, 64, duration) },
      { name: `PUT beside ${count} watches`, run: watched },
      { name: `PUT beside ${count} watches of the binary protocol`, run: watchedBinary },
    ],
    say,
  );
  const ratio = (name: string, kind: string, put: readonly number[]): Figure =>
    ratioFigure(
      name,
      `HTTP PUT beside ${count} ${kind} watches of other keys (${httpLoadTool()})`,
      { reach: 0.97, aim: 1, better: 'higher' },
      { name: 'with them', unit: '/s', rounds: put },
      { name: 'without', unit: '/s', rounds: without },
    );
  return [
    ratio('watch-idle-put', 'HTTP', beside),
    ratio('watch-idle-put-binary', 'binary', besideBinary),
    figure('watch-idle-memory', `memory of ${count} watches`, { reach: 100, aim: 50, better: 'lower' }, 'MB', {
      name: 'resident',
      unit: 'MB',
      // Later rounds use memory that the first one has left.
      rounds: memory.slice(0, 1),
    }),
  ];
}

/** From the call of a put until its event has come. */
async function delays(bench: Bench, nodes: readonly CairnNode[], place: string): Promise<readonly Figure[]> {
  const client = new CairnClient({ endpoints: nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
  const sent = new Map<number, number>();
  const found: number[] = [];
  const watchers = await Watchers.open(nodes[0]!.httpUrl, 1, () => 'prefix=seen:');
  watchers.onData = (chunk) => {
    for (const [, id] of chunk.toString().matchAll(/"key":"seen:(\d+)"/g)) {
      found.push(performance.now() - sent.get(Number(id))!);
    }
  };
  const end = performance.now() + bench.seconds * 1000;
  for (let id = 0; performance.now() < end; id++) {
    sent.set(id, performance.now());
    await client.put(`seen:${id}`, VALUE);
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  await new Promise((resolve) => setTimeout(resolve, 500));
  watchers.close();
  await client.close();
  return [0.5, 0.99].map((share) => {
    const name = `p${share * 100}`;
    const ours = { name, unit: 'ms', rounds: [percentile(found, share)] };
    return figure(`watch-${place}-${name}`, `${place}: from a put to its event, ${name}`, DELAY_BAR, 'ms', ours);
  });
}

/** Events that all watches of the same keys get together. */
async function fanOut(bench: Bench, nodes: readonly CairnNode[], place: string): Promise<readonly Figure[]> {
  const figures: Figure[] = [];
  for (const count of bench.quick ? [10] : [1, 1000, MANY]) {
    const client = new CairnClient({ endpoints: nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
    const watchers = await Watchers.open(nodes[0]!.httpUrl, count, () => 'prefix=told:');
    const end = performance.now() + bench.seconds * 1000;
    const writers = Array.from({ length: PUTS_IN_PROGRESS }, async (_, writer) => {
      // With many watches a put costs its node more than its writer can notice.
      for (let i = 0; performance.now() < end; i++) {
        await client.put(`told:${writer}:${i}`, VALUE);
        while (watchers.events < (i - 20) * count && performance.now() < end) await new Promise(setImmediate);
      }
    });
    await Promise.all(writers);
    const ours = { name: 'events', unit: '/s', rounds: [watchers.events / bench.seconds] };
    bench.say(`${place}, ${count} watches: ${Math.round(ours.rounds[0]!)} events/s`);
    figures.push(figure(`watch-${place}-to-${count}`, `${place}: events to ${count} watches`, RATE_BAR, '/s', ours));
    watchers.close();
    await client.close();
  }
  return figures;
}

async function runAlone(bench: Bench): Promise<readonly Figure[]> {
  const node = await startCairn(bench.folder);
  await preload(node);
  const figures = [
    ...(await idleWatches(bench, node)),
    ...(await delays(bench, [node], 'one node')),
    ...(await fanOut(bench, [node], 'one node')),
  ];
  await node.child.stop();
  return figures;
}

async function runCluster(bench: Bench): Promise<readonly Figure[]> {
  const cluster = await startCairnCluster(bench);
  const { nodes } = cluster;
  const figures = [...(await delays(bench, nodes, 'three nodes')), ...(await fanOut(bench, nodes, 'three nodes'))];
  await cluster.stop();
  return figures;
}

export const watch: readonly Row[] = [
  { name: 'watch-one-node', title: 'one node: watches, their delay and their cost', run: runAlone },
  { name: 'watch-three-nodes', title: 'three nodes: watches and their delay', run: runCluster },
];
