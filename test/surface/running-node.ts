import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { mock } from 'node:test';
import type { Registry } from '@prometheus-io/client';
import { Durations } from '../../src/server/observability/durations.ts';
import { Metrics } from '../../src/server/observability/metrics.ts';
import { startInProcess } from '../integration/node-in-process.ts';

export interface Metric {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly labels: readonly string[];
}

/** Starts a node, and returns what it says about itself. A node registers the metrics of unused features too. */
export async function describeNode(): Promise<{ readonly metrics: Metric[]; readonly openApi: unknown }> {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-surface-'));
  // The text of a scrape has no labels for a metric without samples, so the spy finds the registry behind it.
  const scrape = mock.method(Metrics.prototype, 'text');
  // A histogram has no samples until it has observed something, which depends on timing.
  const observed = new Durations();
  observed.observe(1);
  const samples = mock.method(Durations.prototype, 'samples', observed.samples.bind(observed));
  try {
    const node = await startInProcess(directory, ['--partitions', '1', '--etcd-port', '0']);
    try {
      const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${node.managementPort}${path}`);
      await (await get('/metrics')).text();
      const { registry } = scrape.mock.calls[0]!.this as Metrics;
      return { metrics: await metricsOf(registry), openApi: await (await get('/openapi.json')).json() };
    } finally {
      await node.stop();
    }
  } finally {
    scrape.mock.restore();
    samples.mock.restore();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function metricsOf(registry: Registry): Promise<Metric[]> {
  return (await registry.getMetricsAsJSON()).map(({ name, type, help, values }) => {
    // Counters and gauges declare their labels, and may have no sample yet. Histograms only have samples.
    const { labelNames } = registry.getSingleMetric(name) as { labelNames?: readonly string[] };
    const labels = new Set(labelNames ?? values.flatMap((value) => Object.keys(value.labels)));
    return { name, type: String(type), help, labels: [...labels] };
  });
}
