import type { Command } from 'commander';
import * as calls from '../../../../client/management/calls.ts';
import {
  addManagementOptions,
  callManagement,
  fetchCluster,
  requireAdmin,
  type ManagementOptions,
} from '../../../connect/call-management.ts';
import { UsageError } from '../../../exit-code.ts';
import { say, writeRows, type Terminal } from '../../../terminal/output.ts';

type Options = ManagementOptions & { readonly unset?: true };

export function defineLeaderZone(cluster: Command, terminal: Terminal): void {
  const command = cluster
    .command('leader-zone')
    .description('show or set the zone whose nodes lead all partitions')
    .argument('[zone]', 'the name of an existing zone, as set with cairn serve --zone')
    .option('--unset', 'clear the leader zone, so that partition leaders spread over all zones again')
    .addHelpText(
      'after',
      `
Choose the zone of your application: a write there takes one round trip to the nearest other zone.
While the leader zone is down, the other zones lead. The leaders move within seconds after the
command has returned.

A change needs an administrator. The exit code is 2 when the cluster has no such zone.

Examples:
  cairn cluster leader-zone
  cairn cluster leader-zone eu
  cairn cluster leader-zone --unset`,
    )
    .action(runLeaderZone.bind(null, terminal));
  addManagementOptions(command).setOptionValue('mayOmitToken', true);
}

async function runLeaderZone(terminal: Terminal, wanted: string | undefined, options: Options): Promise<void> {
  if (wanted !== undefined && options.unset === true) throw new UsageError('pass either a zone or --unset, not both');
  const isChange = wanted !== undefined || options.unset === true;
  const status = fetchCluster(options);
  const { zones } = await (isChange ? requireAdmin(status, 'changing the leader zone') : status);
  const zone = isChange ? (wanted ?? null) : (zones?.leaderZone ?? null);
  if (isChange) await callManagement(options, calls.setLeaderZone(zone));
  await writeRows(
    terminal,
    options.output,
    { zone },
    ['LEADER ZONE'],
    [[zone ?? '-']],
    zone === null ? '' : `${zone}\n`,
  );
  if (isChange || zone !== null || options.output !== 'table') return;
  const names = zones?.items.map(({ name }) => name).join(', ');
  say(terminal, names === undefined ? 'No node has a zone: see `cairn serve --zone`.' : `The zones are ${names}.`);
}
