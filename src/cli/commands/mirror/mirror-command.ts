import type { Command } from 'commander';
import type { MirrorStatusJson } from '../../../base/mirror-json.js';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.js';
import { UPGRADE_REMEDY } from '../../connect/index-calls.js';
import { EXIT_CODES, NotFoundError, SaidError } from '../../exit-code.js';
import { say, type Terminal } from '../../terminal/output.js';
import { printStatus } from './print-mirror.js';

const PATH = '/api/v1/mirror';

export function defineMirror(mirror: Command, terminal: Terminal): void {
  mirror.addHelpText(
    'after',
    `
A mirror follows another cluster, its source. An edge follows some prefixes, and a standby follows
everything. \`cairn serve --mirror-from\` starts one.

Examples:
  cairn mirror status                        role, state and lag`,
  );
  const add = (name: string, description: string, timeoutMs?: number): Command =>
    addManagementOptions(mirror.command(name).description(description), { timeoutMs });
  add('status', 'show role, state and lag; exit code 6 while offline, 1 if diverged').action(
    (options: ManagementOptions) => status(terminal, options),
  );
}

async function status(terminal: Terminal, options: ManagementOptions): Promise<void> {
  const found = await readStatus(options);
  await printStatus(terminal, options.output, found);
  if (found.role === 'source' && found.standbys === undefined)
    say(terminal, 'to see standbys needs the right "metrics"');
  if (found.state === 'offline') throw new SaidError(EXIT_CODES.unavailable);
  if (found.state === 'diverged') throw new SaidError(EXIT_CODES.error);
}

async function readStatus(options: ManagementOptions): Promise<MirrorStatusJson> {
  try {
    return await callManagement<MirrorStatusJson>(options, 'GET', PATH);
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error;
    const found = 'expected the management port of a node that has mirrors, found another port or an earlier release';
    throw new Error(`${options.management}: ${found}; ${UPGRADE_REMEDY}`, { cause: error });
  }
}
