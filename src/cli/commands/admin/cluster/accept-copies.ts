import type { Command } from 'commander';
import type { Redundancy } from '../../../../base/cluster-json.ts';
import * as calls from '../../../../client/management/calls.ts';
import { acceptanceText, copiesText } from '../../../../client/management/redundancy.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../../connect/call-management.ts';
import { wholeNumber } from '../../../input/numbers.ts';
import { say, warn, writeRows, type Terminal } from '../../../terminal/output.ts';

export function defineAcceptCopies(cluster: Command, terminal: Terminal): void {
  const command = cluster
    .command('accept-copies')
    .description('end the warning about missing copies in a cluster that is meant to be small')
    .argument('<copies>', 'the number of nodes that hold data; the replication factor undoes this', wholeNumber(1))
    .addHelpText(
      'after',
      `
No data moves. The warning returns if another copy is lost. The acceptance ends when the cluster grows.

Examples:
  cairn cluster accept-copies 1       after a single node has moved to another machine`,
    )
    .action(async (copies: number, options: ManagementOptions) => {
      const answer = await callManagement(options, calls.acceptCopies(copies));
      await writeRows(terminal, options.output, answer, ['ACCEPTED COPIES'], [[String(answer.copies)]]);
      // The number is stored, so the command succeeds even if the status is unavailable.
      const status = await callManagement(options, calls.getCluster).catch(() => null);
      if (status?.members?.redundancy) sayOutcome(terminal, copies, status.members.redundancy);
    });
  addManagementOptions(command).setOptionValue('mayOmitToken', true);
}

/** The status may not show the new number yet, so `accepted` takes its place. */
function sayOutcome(terminal: Terminal, accepted: number, redundancy: Redundancy): void {
  const { copies, replicationFactor, missingCopies } = redundancy;
  say(terminal, acceptanceText(accepted, replicationFactor));
  if (copies >= accepted) return;
  const consequence = missingCopies > 0 ? ', so the cluster warns about missing copies' : '';
  warn(terminal, `the data has ${copiesText(copies, accepted)}${consequence}`);
}
