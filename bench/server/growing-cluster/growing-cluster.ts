// How many requests clusters of several sizes serve when each node has a machine of its own, as a multiple of three
// nodes. emulation.ts explains how one machine stands in for nine. The sides take turns in each round, so a change in
// the machine's speed affects all sides alike.
import { buildForBench } from '../../runner/commit-build.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { Emulation } from './emulation.ts';
import { figuresAgainst, figuresOf, otherBaseline, progressText, sidesFor, type Round } from './figures.ts';
import { withHost } from './host.ts';
import { LOADS, type Load } from './loads.ts';

async function compare(bench: Bench, load: Load, emulations: readonly Emulation[]): Promise<void> {
  if (!bench.quick) {
    const startMs = performance.now();
    for (const emulation of emulations) await emulation.warmUp(load);
    bench.say(`${load.name}: warmed up in ${Math.round((performance.now() - startMs) / 1000)} s`);
  }
  const rounds = new Map(emulations.map(({ side }) => [side, [] as Round[]]));
  for (let round = 0; round < bench.rounds; round++) {
    for (const emulation of emulations) rounds.get(emulation.side)!.push(await emulation.measure(load, bench.seconds));
  }
  for (const [side, own] of rounds) bench.say(`${load.name}, ${side.title}: ${progressText(own)}`);
  const figures = figuresOf(load, rounds);
  const other = [...rounds.keys()].find(({ build }) => build !== undefined);
  if (other !== undefined) figures.push(...figuresAgainst(load, rounds, other, figures.find(({ flaw }) => flaw)?.flaw));
  for (const figure of figures) bench.report(figure);
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const sides = new Set(LOADS.flatMap((load) => sidesFor(load, bench.wants)));
  if (sides.size === 0) {
    bench.say('--figures matches no figure; try client-get, 9-nodes, http-put-6 or control');
    return [];
  }
  const { against } = bench;
  const others = against === undefined ? [] : [otherBaseline(against, await buildForBench(against))];
  await withHost(async (host) => {
    const emulations = [...sides, ...others].map((side) => new Emulation(side, host, bench.folder));
    for (const emulation of emulations) await emulation.start(bench.say);
    for (const load of LOADS) {
      const wanted = sidesFor(load, bench.wants);
      const needed = emulations.filter(({ side }) => wanted.includes(side) || others.includes(side));
      if (wanted.length > 0) await compare(bench, load, needed);
    }
  });
  return [];
}

export const growingCluster: Row = {
  name: 'growing-cluster',
  aliases: ['growth', 'scaling', 'nine-nodes'],
  title: 'the throughput of 4, 5, 6 and 9 emulated machines, against 3',
  isLong: true,
  run,
};
