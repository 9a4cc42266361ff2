import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from '../../../src/client/index.ts';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { KEY_COUNT, preload, valueOf } from '../../runner/data-set.ts';
import { FarLink } from '../../runner/far-link.ts';
import { httpLoad, httpLoadTool, sendLoad } from '../../runner/http-load.ts';
import { Unavailable, type Bench, type Figure, type Row } from '../../runner/row.ts';
import { interleave, percentile, ratioFigure } from '../../runner/statistics.ts';
import { catchUp, endpointOf, startMirror, stopNodes } from './mirror-node.ts';
import { HTTP_PUTS, MAX_ROUND_SECONDS, putCost } from './put-cost.ts';

const CONNECTIONS = 64;
const WARM_UP_SECONDS = 5;
const IDLE_KEYS = 10_000;
/** An edge ends its threads and collects its garbage within this time. */
const IDLE_MS = 20_000;
const ROUND_TRIP_MS = 100;
const CHANGES = 40;
const EDGES = 50;
const STARTS_AT_ONCE = 4;

/** The source is the single node: it has the same keys, and its edges have nothing to follow. */
async function staleGet({ folder, quick, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  const source = await startCairn(path.join(folder, 'source'));
  await preload(source);
  const start = (name: string, ...flags: string[]): Promise<CairnNode> =>
    startMirror(path.join(folder, name), endpointOf(source), '--mirror-prefix=user:', ...flags);
  const [small, large] = await Promise.all([start('small'), start('large', '--memtable-size-mb=100')]);
  // The small edge has most keys in tables, and its cache takes a block only after two misses in a short time.
  for (let reads = 0; !quick && reads < KEY_COUNT;) {
    reads += (await sendLoad('STALE-GET', small.httpUrl, CONNECTIONS, WARM_UP_SECONDS)).requests;
  }
  const [single = [], smallRates = [], largeRates = []] = await interleave(
    rounds,
    Math.min(seconds, MAX_ROUND_SECONDS),
    [
      { name: 'GET of a single node', run: (each) => httpLoad('GET', source.httpUrl, CONNECTIONS, each) },
      { name: 'stale GET of an edge', run: (each) => httpLoad('STALE-GET', small.httpUrl, CONNECTIONS, each) },
      { name: 'the same, large memtable', run: (each) => httpLoad('STALE-GET', large.httpUrl, CONNECTIONS, each) },
    ],
    say,
  );
  await stopNodes(source, small, large);
  const figure = (name: string, sizes: string, rates: readonly number[]): Figure =>
    ratioFigure(
      name,
      `stale HTTP GET of an edge with ${sizes}, ${CONNECTIONS} connections (${httpLoadTool()})`,
      { reach: 0.9, aim: 1, better: 'higher' },
      { name: 'the edge', unit: '/s', rounds: rates },
      { name: 'a single node', unit: '/s', rounds: single },
    );
  return [
    figure('edge-get', 'its default sizes', smallRates),
    figure('edge-get-large', "a single node's memtable", largeRates),
  ];
}

async function idleMemory({ folder, quick }: Bench): Promise<readonly Figure[]> {
  const source = await startCairn(path.join(folder, 'source'));
  if (Number.isNaN(source.child.residentMegabytes())) {
    throw new Unavailable('resident memory is read from /proc, which is not here');
  }
  await preload(source, IDLE_KEYS);
  const edge = await startMirror(path.join(folder, 'edge'), endpointOf(source), '--mirror-prefix=user:');
  const counted = await fetch(`${edge.httpUrl}/api/v1/kv/range?prefix=user:&count=true&consistency=stale`);
  const text = await counted.text();
  if (!text.includes(`"count":${IDLE_KEYS},`)) throw new Error(`expected ${IDLE_KEYS} keys at the edge, found ${text}`);
  if (!quick) await sleep(IDLE_MS);
  const [ours, theirs] = [edge.child.residentMegabytes(), source.child.residentMegabytes()];
  await stopNodes(source, edge);
  return [
    {
      name: 'edge-memory',
      title: `resident memory of an idle edge with ${IDLE_KEYS.toLocaleString('en')} keys`,
      against: `its source: ${Math.round(theirs)} MB`,
      value: ours,
      unit: 'MB',
      bar: { reach: 120, aim: 80, better: 'lower' },
      ours: { name: 'resident', unit: 'MB', rounds: [ours] },
      reference: null,
    },
  ];
}

/** From the call of a put at the source until a stale read of the edge has its value. */
async function delay({ folder, quick }: Bench): Promise<readonly Figure[]> {
  const source = await startCairn(path.join(folder, 'source'));
  const link = await FarLink.open(source.clientPort, ROUND_TRIP_MS);
  const edge = await startMirror(path.join(folder, 'edge'), link.address, '--mirror-prefix=user:');
  const [near, far] = [endpointOf(source), link.address].map((at) => new CairnClient({ endpoints: [at] }));
  await far!.connect();
  await catchUp(source, [edge], 'user:first');
  const [delaysMs, roundTripsMs]: [number[], number[]] = [[], []];
  for (let i = 0; i < (quick ? 3 : CHANGES); i++) {
    const startedMs = performance.now();
    const { revision } = await near!.put(`user:${i}`, valueOf(i));
    const answer = await fetch(`${edge.httpUrl}/api/v1/kv/user:${i}?consistency=stale&minRevision=${revision}`);
    const text = await answer.text();
    if (!answer.ok) throw new Error(`expected user:${i} at the edge, found ${answer.status}: ${text}`);
    const shownMs = performance.now();
    delaysMs.push(shownMs - startedMs);
    await far!.ping();
    roundTripsMs.push(performance.now() - shownMs);
  }
  await Promise.all([near!.close(), far!.close()]);
  link.close();
  await stopNodes(source, edge);
  const figure = (name: string, share: number): Figure =>
    ratioFigure(
      `edge-delay-${name}`,
      `from a put at the source until an edge serves it, ${name}`,
      { reach: 2, aim: 1.5, better: 'lower' },
      { name: 'the edge', unit: 'ms', rounds: [percentile(delaysMs, share)] },
      { name: 'a round trip', unit: 'ms', rounds: [percentile(roundTripsMs, 0.5)] },
    );
  return [figure('p50', 0.5), figure('max', 1)];
}

/** The edges run in the rounds of both nodes, so what they take of the cores while idle slows both alike. */
async function manyEdges(bench: Bench): Promise<readonly Figure[]> {
  const at = (name: string): string => path.join(bench.folder, name);
  const [plain, source] = await Promise.all([startCairn(at('plain')), startCairn(at('source'))]);
  const count = bench.quick ? 2 : EDGES;
  const edges: CairnNode[] = [];
  let started = 0;
  const startSome = async (): Promise<void> => {
    while (started < count) {
      edges.push(await startMirror(at(`edge-${started++}`), endpointOf(source), '--mirror-prefix=config/'));
    }
  };
  await Promise.all(Array.from({ length: STARTS_AT_ONCE }, startSome));
  const edgesCpuMs = (): number => edges.reduce((sum, { child }) => sum + child.cpuMs(), 0);
  const [cpuMs, startedMs] = [edgesCpuMs(), performance.now()];
  const bar = { reach: 0.8, aim: 0.95, better: 'higher' } as const;
  const title = `with ${count} edges of other keys`;
  const figures = await putCost(bench, { name: 'edges', title, bar, load: HTTP_PUTS, plain, source });
  bench.say(`the edges took ${((edgesCpuMs() - cpuMs) / (performance.now() - startedMs)).toFixed(2)} cores together`);
  // An edge that no longer follows would cost nothing.
  await catchUp(source, edges, 'config/last');
  await stopNodes(plain, source, ...edges);
  return figures;
}

export const edgeRows: readonly Row[] = [
  { name: 'mirror-edge-get', title: 'stale GET of an edge against a single node', run: staleGet },
  { name: 'mirror-edge-memory', title: 'resident memory of an idle edge', run: idleMemory },
  { name: 'mirror-edge-delay', title: `when a change shows at a round trip of ${ROUND_TRIP_MS} ms`, run: delay },
  { name: 'mirror-edge-fifty', title: `what ${EDGES} edges cost their source`, run: manyEdges },
];
