import { Option, type Command } from 'commander';
import type { PluginsJson } from '../../../base/plugin-json.js';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.js';
import { NotFoundError } from '../../exit-code.js';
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

async function listPlugins(options: ManagementOptions): Promise<PluginsJson> {
  try {
    return await callManagement(options, 'GET', '/api/v1/plugins');
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error;
    throw new Error(`${options.management}: expected a node that can run plugins, found an earlier release`, {
      cause: error,
    });
  }
}
