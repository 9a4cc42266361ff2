import type { Command } from 'commander';
import { ConflictError } from '../../../../client/errors.ts';
import * as calls from '../../../../client/management/calls.ts';
import { say, writeRows, type Terminal } from '../../../terminal/output.ts';
import { confirm, requireYesOrTerminal } from '../../../terminal/questions.ts';
import {
  addManagementOptions,
  callManagement,
  requireAdmin,
  type ManagementOptions,
} from '../../../connect/call-management.ts';
import { fetchOverview } from './fetch-status.ts';
import { upgradeState } from './overview.ts';

type Options = ManagementOptions & { readonly yes?: true };

export function defineUpgrade(cluster: Command, terminal: Terminal): void {
  const upgrade = cluster
    .command('upgrade')
    .description('raise the cluster version when all nodes run a new release; this cannot be undone')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(
      'after',
      `
First restart the nodes one by one with the new release. Until this command they write only what
the old release can read, so you can roll them back. Afterwards, a rollback requires restoring
an earlier backup.

The command needs an administrator, and is safe to repeat. The exit code is 4 when a node does not
answer or still runs the old release.

Examples:
  cairn cluster status           which version the nodes can run
  cairn cluster upgrade
  cairn cluster upgrade --yes    in a script`,
    )
    .action(runUpgrade.bind(null, terminal));
  addManagementOptions(upgrade);
}

async function runUpgrade(terminal: Terminal, options: Options): Promise<void> {
  requireYesOrTerminal(terminal, options);
  const overview = await requireAdmin(fetchOverview(options), 'an upgrade');
  const state = upgradeState(overview);
  // A script must not take a half-done upgrade for a success.
  if (state.step === 'rolling') throw refusal(state.sentence);
  const print = (version: number): Promise<void> =>
    writeRows(terminal, options.output, { version }, ['CLUSTER VERSION'], [[String(version)]]);
  if (state.step === 'done') {
    await print(state.version);
    say(terminal, 'Nothing was changed: the cluster has the highest version that its nodes can run.');
    return;
  }
  const question =
    `No node can go back to the earlier release after this.\n` +
    `Raise cluster ${overview.clusterId} from version ${overview.clusterVersion} to ${state.version}?`;
  await confirm(terminal, options, question);
  const { version } = await callManagement(options, calls.upgradeCluster);
  // Since the status was read, a node with the old release has joined or started.
  if (version < state.version) {
    const found = `found ${version}, because a node does not support a higher version: see \`cairn cluster status\``;
    throw refusal(`expected cluster version ${state.version} after the upgrade, ${found}`);
  }
  await print(version);
}

function refusal(reason: string): ConflictError {
  return new ConflictError('upgrade_refused', reason, 'refused');
}
