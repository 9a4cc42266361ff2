import assert from 'node:assert/strict';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import { startReceiver } from '../server/api/webhook-receiver.ts';
import { afterwards, SMALL, temporaryDirectory, until, valueOf } from '../integration/data-directory.ts';
import { call, keepAliveAgent } from '../integration/http-call.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { DeployedCluster, NODES } from './deployed-cluster.ts';
import { metricComplaints } from './metric-rules.ts';
import { missing, runTool, startTool } from './tool.ts';

const root = projectRoot();
const DASHBOARD = 'deploy/grafana/cairn.json';

interface Panel {
  readonly title: string;
  readonly targets?: readonly { readonly expr: string }[];
}

interface Answer {
  readonly data: {
    readonly result: readonly { readonly value: readonly [number, string] }[];
    readonly groups: readonly { readonly rules: readonly { readonly name: string; readonly health: string }[] }[];
  };
}

for (const args of [
  ['check', 'config', 'deploy/prometheus/prometheus.yml'],
  ['test', 'rules', 'deploy/prometheus/alerts.test.yml'],
]) {
  test(`promtool ${args.join(' ')}`, { skip: missing('promtool') }, () => {
    const { status, output } = runTool('promtool', args, root);
    assert.equal(status, 0, output);
  });
}

test('the rules for metrics find what promtool finds', () => {
  const bad = `# HELP cairn_delay_seconds Delay
# TYPE cairn_delay_seconds gauge
cairn_delay_seconds{a="b",quantile="0.5"} 1
# HELP cairn_writes Writes
# TYPE cairn_writes counter
cairn_writes 1
# HELP cairn_wait_ms Waits
# TYPE cairn_wait_ms gauge
cairn_wait_ms 1
`;
  assert.deepEqual(
    metricComplaints(bad).map((complaint) => complaint.split(':')[0]),
    ['cairn_writes', 'cairn_wait_ms', 'cairn_delay_seconds'],
  );
});

test('what a cluster under load tells Prometheus', async (t) => {
  const directory = temporaryDirectory(t);
  const receiver = await startReceiver();
  t.after(() => receiver.close());
  const cluster = await DeployedCluster.start(t, directory, {
    CAIRN_ETCD_PORT: '0',
    CAIRN_FEED_ALLOW: receiver.origin,
    CAIRN_MEMTABLE_SIZE_MB: '1',
    CAIRN_PARTITIONS: '8',
    CAIRN_PLUGINS: `totals=${join(root, 'docs/examples/totals.mjs')}`,
    CAIRN_ZONE: 'a',
  });
  const agent = keepAliveAgent();
  afterwards(t, () => agent.destroy());
  const feed = JSON.stringify({ prefix: 'key:1', keysOnly: true, sink: { type: 'webhook', url: receiver.origin } });
  await until('there is a feed', async () => {
    const { host, management } = cluster.ports.get('n1')!;
    return (await call(agent, management, 'PUT', '/api/v1/feeds/keys', feed, host)).status === 200;
  });
  let written = 0;
  /** Enough for flushes, and reads of what is in tables by then. */
  const load = async (): Promise<void> => {
    const { host, http } = cluster.ports.get(NODES[written % NODES.length]!)!;
    const value = JSON.stringify({ value: valueOf('key', written, 20_000) });
    await call(agent, http, 'PUT', `/api/v1/kv/key:${written}`, value, host);
    await call(agent, http, 'GET', `/api/v1/kv/key:${written % 10}`, undefined, host);
    await call(agent, http, 'GET', '/api/v1/kv/range?prefix=key:1&limit=3', undefined, host);
    await call(agent, http, 'GET', '/api/v1/plugins/totals/customers/ann', undefined, host);
    written++;
  };
  for (let i = 0; i < 10; i++) await load();
  const metrics = await cluster.metrics('n1');

  await t.test('names, labels and units are as Prometheus wants them', () => {
    assert.deepEqual(metricComplaints(metrics), []);
  });

  await t.test('every node reports the lag of a feed, whichever delivers it', async () => {
    for (const name of NODES) {
      await until(`${name} reports it`, async () => /^cairn_feed_lag_seconds\{/m.test(await cluster.metrics(name)));
    }
  });

  await t.test('every node reports the calls of its plugin, and the lag of its trigger', async () => {
    const samples = [/^cairn_plugin_calls_total\{.*outcome="ok"\} [1-9]/m, /^cairn_trigger_lag_seconds\{/m];
    for (const name of NODES) {
      await until(`${name} reports them`, async () => {
        await load();
        const text = await cluster.metrics(name);
        return samples.every((sample) => sample.test(text));
      });
    }
  });

  await t.test('promtool check metrics', { skip: missing('promtool') }, () => {
    const { status, output } = runTool('promtool', ['check', 'metrics'], root, metrics);
    assert.deepEqual([status, output], [0, '']);
  });

  await t.test('every metric that alerts and pages name exists', () => {
    // An alert without data never fires.
    for (const text of [
      'deploy/prometheus/alerts.yml',
      'docs/operate/monitor.md',
      'docs/operate/alerts.md',
      'docs/operate/cluster.md',
      'docs/operate/deploy.md',
      'docs/operate/zones.md',
      'docs/operate/edge.md',
      'docs/operate/standby.md',
      'docs/guides/feeds.md',
    ]) {
      for (const [name] of readFileSync(join(root, text), 'utf8').matchAll(/\b(?:cairn|process)_[a-z_]+\b/g)) {
        const family = name.replace(/_(?:bucket|count|sum)$/, '');
        assert.ok(metrics.includes(`# HELP ${family} `), `${text}: there is no metric ${name}`);
      }
    }
  });

  const evaluation = 'every panel shows something, and every alert can be evaluated';
  await t.test(evaluation, { skip: missing('prometheus') }, async (u) => {
    const port = await localPort();
    cpSync(join(root, 'deploy/prometheus'), join(directory, 'prometheus'), { recursive: true });
    const file = join(directory, 'prometheus/prometheus.yml');
    let config = readFileSync(file, 'utf8').replaceAll('10s', '1s');
    for (const [name, { host, management }] of cluster.ports)
      config = config.replace(`${name}:8081`, `${host}:${management}`);
    // The panels of mirrors need a standby.
    const { host, client } = cluster.ports.get('n1')!;
    const following = ['--mirror-from', `${host}:${client}`, '--standby', 'us', '--partitions', '1'];
    const standby = await startInProcess(join(directory, 'standby'), [...SMALL, ...following]);
    afterwards(u, () => standby.stop());
    writeFileSync(file, config.replace('targets: [', `targets: ['127.0.0.1:${standby.managementPort}', `));
    const ask = async (path: string): Promise<Answer> => {
      const { status, body } = await call(agent, port, 'GET', `/api/v1/${path}`);
      assert.equal(status, 200, body);
      return JSON.parse(body) as Answer;
    };
    const flags = [
      `--config.file=${file}`,
      `--storage.tsdb.path=${directory}/tsdb`,
      `--web.listen-address=127.0.0.1:${port}`,
    ];
    await startTool(
      u,
      'prometheus',
      flags,
      async () => (await ask('query?query=up')).data.result.length === NODES.length + 1,
    );

    const { panels } = JSON.parse(readFileSync(join(root, DASHBOARD), 'utf8')) as { panels: readonly Panel[] };
    const empty = new Map(panels.flatMap(({ title, targets = [] }) => targets.map(({ expr }) => [expr, title])));
    assert.ok(empty.size > 20, `expected the expressions of the panels, found ${empty.size}`);
    const look = async (): Promise<boolean> => {
      for (let i = 0; i < 10; i++) await load();
      for (const expression of empty.keys()) {
        const query = encodeURIComponent(expression.replaceAll('$__rate_interval', '10s'));
        const { result } = (await ask(`query?query=${query}`)).data;
        if (result.some(({ value }) => Number.isFinite(Number(value[1])))) empty.delete(expression);
      }
      return empty.size === 0;
    };
    await until('every panel has data', look).catch((error: Error) => {
      throw new Error(`panels without data: ${[...empty].join('; ')}`, { cause: error });
    });

    const isEvaluated = async (): Promise<boolean> => {
      const rules = (await ask('rules')).data.groups.flatMap((group) => group.rules);
      return rules.length > 0 && rules.every(({ health }) => health === 'ok');
    };
    await until('every alert is evaluated', isEvaluated);
  });
});
