import { Option, type Command } from 'commander';
import type { PluginsJson } from '../../../base/plugin-json.js';
import * as calls from '../../../client/management/calls.js';
import {
  addManagementOptions,
  callManagement,
  requireRoute,
  type ManagementOptions,
} from '../../connect/call-management.js';
import type { Terminal } from '../../terminal/output.js';
import { printPlugins } from './print-plugins.js';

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
    .action(async (options: ManagementOptions) => printPlugins(terminal, options.output, await listPlugins(options)));
}

function listPlugins(options: ManagementOptions): Promise<PluginsJson> {
  const problem = 'expected a node that can run plugins, found an earlier release';
  return requireRoute(callManagement(options, calls.listPlugins), `${options.management}: ${problem}`);
}
