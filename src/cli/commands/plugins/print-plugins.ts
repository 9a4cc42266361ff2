import type { PluginJson, PluginsJson } from '../../../base/plugin-json.js';
import {
  lagText,
  printable,
  say,
  table,
  warn,
  write,
  writeRows,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.js';

/** `-o raw` has only the first of the three tables, so that all its lines have the same columns. */
export async function printPlugins(terminal: Terminal, output: OutputFormat, list: PluginsJson): Promise<void> {
  const { items } = list;
  const rows = items.map(({ name, state, restarts }) => [name, state, String(restarts)]);
  await writeRows(terminal, output, list, ['NAME', 'STATE', 'RESTARTS'], rows);
  if (output === 'json') return;
  if (output === 'table') {
    await writeSection(terminal, ['PLUGIN', 'ROUTE'], items.flatMap(routeRows));
    await writeSection(terminal, ['PLUGIN', 'TRIGGER', 'RUNS', 'LAG'], items.flatMap(triggerRows));
  }
  // A cell of a table would cut an error short.
  for (const trouble of items.flatMap(troublesOf)) warn(terminal, printable(trouble));
  if (items.length === 0) say(terminal, 'this node has no plugins: start it with --plugin NAME=MODULE');
}

async function writeSection(terminal: Terminal, header: string[], rows: string[][]): Promise<void> {
  if (rows.length > 0) await write(terminal, `\n${table(header, rows)}`);
}

function routeRows({ name, routes }: PluginJson): string[][] {
  return routes.map((route) => [name, route]);
}

/** A node knows only whether it holds the trigger's lock itself, and not whether another node does. */
function triggerRows(plugin: PluginJson): string[][] {
  return plugin.triggers.map(({ name, runsHere, lagSeconds }) => [
    plugin.name,
    name,
    runsHere ? 'here' : 'not here',
    lagSeconds === undefined ? '-' : lagText(lagSeconds),
  ]);
}

function troublesOf({ name, state, error, triggers }: PluginJson): string[] {
  const own = `the plugin ${name} ${state === 'failed' ? 'has failed' : 'was restarted'}: ${error}`;
  const others = triggers
    .filter((trigger) => trigger.error !== undefined)
    .map((trigger) => `the trigger ${trigger.name} of ${name} fails: ${trigger.error}`);
  return error === undefined ? others : [own, ...others];
}
