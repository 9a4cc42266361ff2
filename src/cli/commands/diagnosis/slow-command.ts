import type { Command } from 'commander';
import { listSlowRequests } from '../../../client/management/calls.ts';
import { HIDDEN_NOTE, slowPlan, slowSubject, slowUser } from '../../../client/management/diagnosis-text.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { say, writeRows, type Terminal } from '../../terminal/output.ts';
import { warnOfUnreachable } from './node-answers.ts';

const TABLE_ROWS = 20;
const HEADER = ['TIME', 'NODE', 'MS', 'CALL', 'STATUS', 'USER', 'ADDRESS', 'KEY', 'PLAN'];

export function defineSlow(slow: Command, terminal: Terminal): void {
  slow
    .option(
      '--limit <count>',
      `print the newest requests only (default: ${TABLE_ROWS} in a table, otherwise all)`,
      wholeNumber(1),
    )
    .addHelpText(
      'after',
      `
Each node remembers its last 100 requests that took longer than its --slow-request-ms (1 second).
The newest request comes first. A prefix ends with *. The status "aborted" means that the client gave up.

The command needs the right "metrics". It shows only the keys and prefixes that you may read.
Administrators see all keys and user names.

Examples:
  cairn slow
  cairn slow -o json                             all requests, with their request ids`,
    )
    .action(runSlow.bind(null, terminal));
  addManagementOptions(slow);
}

async function runSlow(terminal: Terminal, options: ManagementOptions & { readonly limit?: number }): Promise<void> {
  const { output, limit = output === 'table' ? TABLE_ROWS : Infinity } = options;
  const all = await callManagement(options, listSlowRequests);
  const items = all.items.slice(0, limit);
  warnOfUnreachable(terminal, all);
  if (items.length === 0 && output === 'table') return say(terminal, 'no node has had a slow request since its start');
  const rows = items.map((item) => [
    item.at.replace(/\.\d+Z$/, 'Z'),
    item.nodeId,
    String(item.durationMs),
    `${item.protocol} ${item.kind}`,
    String(item.status),
    slowUser(item),
    item.address ?? '-',
    slowSubject(item),
    slowPlan(item),
  ]);
  await writeRows(terminal, output, { ...all, items }, HEADER, rows);
  if (output !== 'table') return;
  if (items.length < all.items.length)
    say(terminal, `${items.length} of ${all.items.length} requests; --limit shows more`);
  if (items.some(({ isRedacted }) => isRedacted)) say(terminal, HIDDEN_NOTE);
}
