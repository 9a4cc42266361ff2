import assert from 'node:assert/strict';
import test from 'node:test';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { observePlugins } from '../../../src/server/observability/plugin-metrics.ts';
import type { PluginStatus } from '../../../src/ports/plugins.ts';

async function samplesOf(plugins: PluginStatus | null): Promise<string[]> {
  const metrics = new Metrics();
  observePlugins(metrics, 'c1', plugins);
  return (await metrics.text()).split('\n').filter((line) => /^cairn_(?:plugin|trigger)_/.test(line));
}

test('a node without plugins has no samples of them', async () => {
  assert.deepEqual(await samplesOf(null), []);
});

test('the metrics of plugins have no paths or errors, and no lag before a checkpoint', async () => {
  const triggers = [
    { name: 'a', runsHere: false, revision: 7, lagSeconds: 1.5 },
    { name: 'b', runsHere: true, revision: 0, error: 'secret' },
  ];
  const samples = await samplesOf({
    status: () => [{ name: 'p', state: 'running', restarts: 2, error: 'secret', routes: ['GET /secret'], triggers }],
    calls: () => [{ plugin: 'p', outcome: 'ok', count: 5 }],
  });
  assert.deepEqual(samples, [
    'cairn_plugin_state{plugin="p",state="starting"} 0',
    'cairn_plugin_state{plugin="p",state="running"} 1',
    'cairn_plugin_state{plugin="p",state="failed"} 0',
    'cairn_plugin_restarts_total{plugin="p"} 2',
    'cairn_plugin_calls_total{plugin="p",outcome="ok"} 5',
    'cairn_trigger_lag_seconds{cluster_id="c1",plugin="p",trigger="a"} 1.5',
    'cairn_trigger_running{cluster_id="c1",plugin="p",trigger="a"} 0',
    'cairn_trigger_running{cluster_id="c1",plugin="p",trigger="b"} 1',
    'cairn_trigger_failing{cluster_id="c1",plugin="p",trigger="a"} 0',
    'cairn_trigger_failing{cluster_id="c1",plugin="p",trigger="b"} 1',
  ]);
});
