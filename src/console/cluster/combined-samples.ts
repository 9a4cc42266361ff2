import type { Sample } from '../../client/management/bodies.ts';

const STEP_MS = 10_000;
const MAX_POINTS = 360;

/**
 * The samples of several nodes as those of one. Rates and sizes are added up. Quantiles can be
 * neither added nor averaged, so a latency is that of the slowest node. Free space is that of the
 * fullest disk.
 *
 * Nodes take their samples at different moments. Each point has of each node the sample that covers
 * its time. The last point is the last one that all nodes have measured, so that sums do not drop
 * at the end.
 */
export function combinedSamples(histories: readonly (readonly Sample[])[]): Sample[] {
  const nodes = histories
    .filter((samples) => samples.length > 0)
    .map((samples) => ({ samples, times: samples.map(({ at }) => Date.parse(at)) }));
  if (nodes.length === 0) return [];
  const combined: Sample[] = [];
  const endMs = Math.min(...nodes.map(({ times }) => times.at(-1)!));
  for (let atMs = endMs; combined.length < MAX_POINTS; atMs -= STEP_MS) {
    const covering = nodes.flatMap(({ samples, times }) =>
      times[0]! - STEP_MS >= atMs ? [] : samples[times.findIndex((time) => time >= atMs)]!,
    );
    if (covering.length === 0) break;
    combined.push(combine(atMs, covering));
  }
  return combined.reverse();
}

function combine(atMs: number, samples: readonly Sample[]): Sample {
  const by =
    (join: (a: number, b: number) => number) =>
    (of: (sample: Sample) => number | null): number | null => {
      const values = samples.flatMap((sample) => of(sample) ?? []);
      return values.length === 0 ? null : values.reduce((a, b) => join(a, b));
    };
  const [sum, highest, lowest] = [by((a, b) => a + b), by(Math.max), by(Math.min)];
  return {
    at: new Date(atMs).toISOString(),
    requests: { reads: sum(({ requests }) => requests.reads), writes: sum(({ requests }) => requests.writes) },
    latencyMs: {
      readP50: highest(({ latencyMs }) => latencyMs.readP50),
      readP99: highest(({ latencyMs }) => latencyMs.readP99),
      writeP50: highest(({ latencyMs }) => latencyMs.writeP50),
      writeP99: highest(({ latencyMs }) => latencyMs.writeP99),
    },
    errors: sum(({ errors }) => errors),
    logBytes: sum(({ logBytes }) => logBytes),
    tableBytes: sum(({ tableBytes }) => tableBytes),
    freeBytes: lowest(({ freeBytes }) => freeBytes),
    memoryBytes: sum(({ memoryBytes }) => memoryBytes),
    loopDelayP99Ms: highest(({ loopDelayP99Ms }) => loopDelayP99Ms),
    compactedBytes: sum(({ compactedBytes }) => compactedBytes),
  };
}
