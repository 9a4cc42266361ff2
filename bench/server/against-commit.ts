// `--against COMMIT`: the CPU time of a request in today's build and in another commit. The speed of
// a shared machine changes by half within minutes, which would hide a loss of a tenth. So both nodes
// get their load at the same time, and meet the same noise.
import path from 'node:path';
import { MANY_PARTITIONS } from '../runner/cairn-cluster.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { isInstalled } from '../runner/child.ts';
import { buildForBench } from '../runner/commit-build.ts';
import { compact, KEY_COUNT, preload, rangeKeyOf } from '../runner/data-set.ts';
import { sendLoad, type Call } from '../runner/http-load.ts';
import { Unavailable, type Bar, type Bench, type Figure, type Row } from '../runner/row.ts';
import { ratioFigure } from '../runner/statistics.ts';

const BAR: Bar = { reach: 1, aim: 0.7, better: 'lower' };
const SECONDS = 2;
/** V8 compiles the hot code in these rounds. */
const WARM_UP_ROUNDS = 2;

/** The reads come first, so that both nodes have the same data for them. */
const CALLS: readonly { readonly call: Call; readonly title: string; readonly connections: number }[] = [
  { call: 'GET', title: 'GET', connections: 64 },
  { call: 'RANGE', title: 'range of 100 items', connections: 8 },
  { call: 'PUT', title: 'PUT', connections: 64 },
  { call: 'BATCH', title: 'batch of 100 puts', connections: 8 },
];

/** The ranges read tables, and the GETs a memtable. */
async function startFilled(folder: string, partitions: number, build?: string): Promise<CairnNode> {
  const node = await startCairn(folder, [`--partitions=${partitions}`], build);
  await preload(node, KEY_COUNT, rangeKeyOf);
  await compact(node);
  await preload(node);
  return node;
}

/** The CPU time of all threads of the node, divided by the requests that it has answered. */
async function microsecondsOf(node: CairnNode, call: Call, connections: number): Promise<number> {
  const before = node.child.cpuMs();
  if (Number.isNaN(before)) throw new Unavailable('CPU time is read from /proc, which is not here');
  const { requests } = await sendLoad(call, node.httpUrl, connections, SECONDS);
  return ((node.child.cpuMs() - before) * 1000) / requests;
}

async function run(commit: string, bench: Bench): Promise<readonly Figure[]> {
  // The default count depends on the commit, and both sides need the same layout.
  const { folder, quick, rounds, wants, say, partitions = MANY_PARTITIONS } = bench;
  const name = commit.slice(0, 7);
  const build = await buildForBench(commit);
  // Two runs of autocannon share this thread, and do not load their nodes equally.
  if (!isInstalled('wrk')) say("wrk is not installed, so today's build may look up to a quarter slower than it is");
  const nodes = await Promise.all([
    startFilled(path.join(folder, 'today'), partitions),
    startFilled(path.join(folder, name), partitions, build),
  ]);
  const figures: Figure[] = [];
  for (const { call, title, connections } of CALLS) {
    if (!wants(`cpu-${call.toLowerCase()}`)) continue;
    const [ours, theirs]: [number[], number[]] = [[], []];
    for (let round = quick ? 0 : -WARM_UP_ROUNDS; round < rounds; round++) {
      const [own = 0, other = 0] = await Promise.all(nodes.map((node) => microsecondsOf(node, call, connections)));
      if (round < 0) continue;
      ours.push(own);
      theirs.push(other);
      say(`${title}: ${own.toFixed(1)} us, ${name} ${other.toFixed(1)} us (round ${round + 1} of ${rounds})`);
    }
    figures.push(
      ratioFigure(
        `cpu-${call.toLowerCase()}`,
        `CPU time of a ${title}`,
        BAR,
        { name: 'today', unit: 'us', rounds: ours },
        { name, unit: 'us', rounds: theirs },
      ),
    );
  }
  return figures;
}

/** `commit` is a full hash. */
export function againstCommit(commit: string): Row {
  return {
    name: 'against',
    title: `the CPU time of HTTP requests, against commit ${commit.slice(0, 7)} at the same time`,
    run: (bench) => run(commit, bench),
  };
}
