// What mirrors cost their source. They run on the source's cores here, which they never do in use.
// So the source's own CPU time for a PUT stands beside its rate.
import { binaryLoad } from '../../runner/binary-load.ts';
import type { CairnNode } from '../../runner/cairn-node.ts';
import { KEY_COUNT } from '../../runner/data-set.ts';
import { httpLoadTool, sendLoad } from '../../runner/http-load.ts';
import type { Bar, Bench, Figure } from '../../runner/row.ts';
import { interleave, ratioFigure } from '../../runner/statistics.ts';

export const MAX_ROUND_SECONDS = 2;

export interface PutLoad {
  readonly name: string;
  readonly title: string;
  readonly run: (node: CairnNode, seconds: number) => Promise<{ requests: number; perSecond: number }>;
}

export const HTTP_PUTS: PutLoad = {
  name: 'http',
  title: `HTTP PUT, 64 connections (${httpLoadTool()})`,
  run: ({ httpUrl }, seconds) => sendLoad('PUT', httpUrl, 64, seconds),
};

export const PIPELINED_PUTS: PutLoad = {
  name: 'binary',
  title: 'binary PUT, 50 clients x16',
  run: ({ clientPort: port }, seconds) =>
    binaryLoad({ op: 'put', port, connections: 50, pipeline: 16, keys: KEY_COUNT, seconds }),
};

export interface PutCost {
  readonly name: string;
  /** For example "with a standby". */
  readonly title: string;
  readonly bar: Bar;
  readonly load: PutLoad;
  /** A node without mirrors. */
  readonly plain: CairnNode;
  readonly source: CairnNode;
  /** Waits for the mirrors after each round. Its time counts, so they gain nothing by lagging. */
  readonly drain?: () => Promise<void>;
}

/** The source's rate, and its CPU time for a PUT, each against those of the plain node. */
export async function putCost({ rounds, seconds, say }: Bench, cost: PutCost): Promise<readonly Figure[]> {
  const { name, title, bar, load, plain, source } = cost;
  const [plainMicros, sourceMicros]: [number[], number[]] = [[], []];
  const round = async (node: CairnNode, micros: number[], duration: number): Promise<number> => {
    const cpuMs = node.child.cpuMs();
    const { requests, perSecond } = await load.run(node, duration);
    const endedMs = performance.now();
    if (node === source) await cost.drain?.();
    micros.push(((node.child.cpuMs() - cpuMs) * 1000) / requests);
    return requests / (requests / perSecond + (performance.now() - endedMs) / 1000);
  };
  const [plainRates = [], sourceRates = []] = await interleave(
    rounds,
    Math.min(seconds, MAX_ROUND_SECONDS),
    [
      { name: `${load.name} PUT without mirrors`, run: (each) => round(plain, plainMicros, each) },
      { name: `${load.name} PUT ${title}`, run: (each) => round(source, sourceMicros, each) },
    ],
    say,
  );
  return [
    ratioFigure(
      `${name}-${load.name}-put`,
      `${load.title}, ${title}`,
      bar,
      { name: 'the source', unit: '/s', rounds: sourceRates },
      { name: 'no mirror', unit: '/s', rounds: plainRates },
    ),
    ratioFigure(
      `${name}-${load.name}-put-cpu`,
      "the source's CPU time for such a PUT",
      null,
      { name: 'the source', unit: 'µs', rounds: sourceMicros.slice(-rounds) },
      { name: 'no mirror', unit: 'µs', rounds: plainMicros.slice(-rounds) },
    ),
  ];
}
