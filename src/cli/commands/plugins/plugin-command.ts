import { Option, type Command } from 'commander';
import type { PluginJson, PluginsJson } from '../../../base/plugin-json.ts';
import * as calls from '../../../client/management/calls.ts';
import { durationText } from '../../../client/management/duration-text.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.ts';
import {
  printable,
  say,
  table,
  warn,
  write,
  writeRows,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.ts';

export function definePlugin(plugin: Command, terminal: Terminal): void {
  plugin.addHelpText(
    'after',
    `
A plugin is an ES module that adds routes to the HTTP API, and triggers that follow changes. A node
runs those that \`cairn serve --plugin NAME=MODULE\` names, each in a process of its own.

Examples:
  cairn plugin list                          state, restarts, routes and triggers on one node
  cairn plugin list --json | jq -e 'all(.items[]; .state == "running")'`,
  );
  addManagementOptions(plugin.command('list').description('list the plugins of a node, with their routes and triggers'))
    .addOption(new Option('--json', 'the same as -o json').implies({ output: 'json' }))
    .action(async (options: ManagementOptions) =>
      printPlugins(terminal, options.output, await callManagement(options, calls.listPlugins)),
    );
}

/** `-o raw` has only the first of the three tables, so that all its lines have the same columns. */
async function printPlugins(terminal: Terminal, output: OutputFormat, list: PluginsJson): Promise<void> {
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
    lagSeconds === undefined ? '-' : durationText(lagSeconds * 1000),
  ]);
}

function troublesOf({ name, state, error, triggers }: PluginJson): string[] {
  const own = `the plugin ${name} ${state === 'failed' ? 'has failed' : 'was restarted'}: ${error}`;
  const others = triggers
    .filter((trigger) => trigger.error !== undefined)
    .map((trigger) => `the trigger ${trigger.name} of ${name} fails: ${trigger.error}`);
  return error === undefined ? others : [own, ...others];
}
