import type { Command } from 'commander';
import * as calls from '../../../../client/management/calls.js';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../../connect/call-management.js';
import { wholeNumber } from '../../../input/numbers.js';
import { writeRows, type Terminal } from '../../../terminal/output.js';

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
    });
  addManagementOptions(command).setOptionValue('mayOmitToken', true);
}
