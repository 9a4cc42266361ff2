// Runs the autocannon commands of docs/benchmarks.md, which users can repeat against any node.
import path from 'node:path';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn } from '../runner/cairn-node.ts';
import { root, runTool } from '../runner/child.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, median, plainFigure } from '../runner/statistics.ts';

const BODY = '{"value":{"name":"John","age":30}}';

/** The PUTs come first, as they store what the other two read. */
export const COMMANDS = [
  { name: 'put-new', title: 'PUT of new keys', flags: ['-m', 'PUT', '-b', BODY, '-I'], path: 'user:[<id>]:name' },
  { name: 'put', title: 'PUT of one key', flags: ['-m', 'PUT', '-b', BODY], path: 'user:1' },
  { name: 'get', title: 'GET of one key', flags: [], path: 'user:1' },
  { name: 'range', title: 'range of 100 items', flags: [], path: 'range?prefix=user:&limit=100' },
] as const;

interface Printed {
  readonly requests: { readonly average: number };
  readonly latency: { readonly p99: number };
  readonly non2xx: number;
  readonly errors: number;
}

async function cannon(args: readonly string[], seconds: number): Promise<Printed> {
  const program = path.join(root, 'node_modules/autocannon/autocannon.js');
  const output = await runTool(process.execPath, [program, '--json', '-c', '64', '-d', String(seconds), ...args]);
  const result = JSON.parse(output) as Printed;
  if (result.non2xx > 0 || result.errors > 0)
    throw new Error(`autocannon ${args.join(' ')}: ${result.non2xx} answers not 2xx, ${result.errors} errors`);
  return result;
}

async function run(bench: Bench, place: string, httpUrl: string): Promise<readonly Figure[]> {
  const figures: Figure[] = [];
  for (const { name, title, flags, path: route } of COMMANDS) {
    const p99s: number[] = [];
    const round = async (seconds: number): Promise<number> => {
      const { requests, latency } = await cannon([...flags, `${httpUrl}/api/v1/kv/${route}`], seconds);
      p99s.push(latency.p99);
      return requests.average;
    };
    const [rates = []] = await interleave(bench.rounds, bench.seconds, [{ name: title, run: round }], bench.say);
    figures.push({
      ...plainFigure(`autocannon-${place.replace(' ', '-')}-${name}`, `autocannon, ${place}: ${title}`, '/s', rates),
      against: `p99 ${median(p99s.slice(-bench.rounds))} ms`,
    });
  }
  return figures;
}

export const autocannon: readonly Row[] = [
  {
    name: 'autocannon-one-node',
    title: 'one node under the autocannon commands of docs/benchmarks.md',
    run: async (bench) => run(bench, 'one node', (await startCairn(bench.folder)).httpUrl),
  },
  {
    name: 'autocannon-three-nodes',
    title: 'the same commands at one of three nodes',
    run: async (bench) => run(bench, 'three nodes', (await startCairnCluster(bench)).nodes[0]!.httpUrl),
  },
];
