// Checks the lean generator of `--targets`: it should measure the same rates as wrk, within a fifth.
import { startCairn } from '../../runner/cairn-node.ts';
import { isInstalled } from '../../runner/child.ts';
import { preload } from '../../runner/data-set.ts';
import { httpLoad } from '../../runner/http-load.ts';
import { requestsForAllKeys, sendLeanLoad, type LeanLoad } from '../../runner/lean-load.ts';
import { Unavailable, type Bar, type Bench, type Figure, type Row } from '../../runner/row.ts';
import { interleave, ratioFigure } from '../../runner/statistics.ts';
import { HTTP_CONNECTIONS } from './loads.ts';

const BAR: Bar = { reach: 0.8, aim: 1, better: 'higher' };

async function leanRate(load: LeanLoad, seconds: number): Promise<number> {
  const startMs = performance.now();
  let responses = 0;
  await sendLeanLoad(load, () => responses++, AbortSignal.timeout(seconds * 1000));
  return (responses * 1000) / (performance.now() - startMs);
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!isInstalled('wrk')) throw new Unavailable('the comparison needs wrk, found none');
  const node = await startCairn(bench.folder);
  await preload(node);
  for (const method of ['GET', 'PUT'] as const) {
    const load = { httpUrl: node.httpUrl, requests: requestsForAllKeys(method), connections: HTTP_CONNECTIONS };
    const generators = [
      { name: 'lean generator', run: (seconds: number) => leanRate(load, seconds) },
      { name: 'wrk', run: (seconds: number) => httpLoad(method, node.httpUrl, HTTP_CONNECTIONS, seconds) },
    ];
    const rates = await interleave(bench.rounds, bench.seconds, generators, bench.say);
    const [lean, wrk] = generators.map(({ name }, i) => ({ name, unit: '/s', rounds: rates[i]! }));
    bench.report(ratioFigure(`lean-generator-${method.toLowerCase()}`, `${method}, lean generator`, BAR, lean!, wrk!));
  }
  return [];
}

export const leanGenerator: Row = {
  name: 'lean-generator',
  title: 'the lean HTTP generator of --targets against wrk, on the same node',
  run,
};
