// A plugin's process belongs to one node, so its state, restarts and calls are that node's. A
// trigger belongs to the cluster and moves between nodes, so its metrics name the cluster, and
// alerts combine what the nodes report.
//
// Names of plugins and triggers are labels. Paths and errors are not: the right `metrics` does not
// allow to know them.

import type { PluginState, TriggerJson } from '../../base/plugin-json.ts';
import type { PluginStatus } from '../../ports/plugins.ts';
import type { Metrics } from './metrics.ts';

const STATES: readonly PluginState[] = ['starting', 'running', 'failed'];

/** `plugins` is null on a node without any. Its metrics then have no samples. */
export function observePlugins(metrics: Metrics, clusterId: string, plugins: PluginStatus | null): void {
  const all = (): ReturnType<PluginStatus['status']> => plugins?.status() ?? [];
  const states =
    "The state of a plugin's process on this node: 1 for the current state, which is starting, running or failed";
  metrics.gauge('cairn_plugin_state', states, ['plugin', 'state'], () =>
    all().flatMap((plugin) =>
      STATES.map((state) => ({ labels: { plugin: plugin.name, state }, value: Number(state === plugin.state) })),
    ),
  );
  const restarts = 'Restarts of the process of a plugin on this node';
  metrics.counter('cairn_plugin_restarts_total', restarts, ['plugin'], () =>
    all().map((plugin) => ({ labels: { plugin: plugin.name }, value: plugin.restarts })),
  );
  const calls =
    'Calls of the routes of a plugin by outcome: ok, refused (4xx), failed (5xx), unavailable, overloaded, timeout, lost (its process ended) or cancelled';
  metrics.counter('cairn_plugin_calls_total', calls, ['plugin', 'outcome'], () =>
    (plugins?.calls() ?? []).map(({ plugin, outcome, count }) => ({ labels: { plugin, outcome }, value: count })),
  );

  const ofTriggers = (name: string, help: string, read: (trigger: TriggerJson) => number | undefined): void =>
    metrics.gauge(name, help, ['cluster_id', 'plugin', 'trigger'], () =>
      all().flatMap((plugin) =>
        plugin.triggers.flatMap((trigger) => {
          const labels = { cluster_id: clusterId, plugin: plugin.name, trigger: trigger.name };
          const value = read(trigger);
          return value === undefined ? [] : [{ labels, value }];
        }),
      ),
    );
  const lag =
    "How far a plugin's trigger is behind: seconds since the time up to which its handler has processed every change";
  ofTriggers('cairn_trigger_lag_seconds', lag, ({ lagSeconds }) => lagSeconds);
  ofTriggers('cairn_trigger_running', "1 if this node currently runs the plugin's trigger", ({ runsHere }) =>
    Number(runsHere),
  );
  ofTriggers('cairn_trigger_failing', '1 while an error blocks a trigger on this node', ({ error }) =>
    Number(error !== undefined),
  );
}
