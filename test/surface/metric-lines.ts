import type { Registry } from 'prom-client';

/** Metrics with their types and labels. */
export async function metricLines(registry: Registry): Promise<string[]> {
  const lines: string[] = [];
  for (const { name, type, values } of await registry.getMetricsAsJSON()) {
    // Counters and gauges declare their labels, and may have no sample yet. Histograms only have samples.
    const { labelNames } = registry.getSingleMetric(name) as { labelNames?: readonly string[] };
    const labels = labelNames ?? values.flatMap((value) => Object.keys(value.labels));
    lines.push(`metric ${name} ${String(type)}`, ...labels.map((label) => `metric ${name} label ${label}`));
  }
  return lines;
}
