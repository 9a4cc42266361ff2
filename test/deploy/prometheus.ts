import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import type { DeployedCluster } from './deployed-cluster.ts';
import { startTool } from './tool.ts';

type Labels = Readonly<Record<string, string>>;

/**
 * Starts Prometheus with the shipped alerts, which wait for a second instead of minutes. Resolves with a function that
 * returns the labels of the series that an expression selects.
 */
export async function startPrometheus(
  t: TestContext,
  cluster: DeployedCluster,
): Promise<(expression: string) => Promise<Labels[]>> {
  const directory = temporaryDirectory(t);
  const shipped = (file: string): string => readFileSync(join(projectRoot(), 'deploy/prometheus', file), 'utf8');
  let config = shipped('prometheus.yml').replaceAll('10s', '1s');
  for (const [name, { host, management }] of cluster.ports)
    config = config.replace(`${name}:8081`, `${host}:${management}`);
  writeFileSync(join(directory, 'prometheus.yml'), config);
  writeFileSync(join(directory, 'alerts.yml'), shipped('alerts.yml').replaceAll(/for: \w+/g, 'for: 1s'));
  const address = `127.0.0.1:${await localPort()}`;
  const select = async (expression: string): Promise<Labels[]> => {
    const response = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(expression)}`);
    const { data } = (await response.json()) as { data: { result: { metric: Labels }[] } };
    return data.result.map(({ metric }) => metric);
  };
  const flags = [
    `--config.file=${directory}/prometheus.yml`,
    `--storage.tsdb.path=${directory}/tsdb`,
    `--web.listen-address=${address}`,
  ];
  await startTool(t, 'prometheus', flags, async () => (await select('up == 1')).length === cluster.ports.size);
  return select;
}
