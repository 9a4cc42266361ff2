import type { Command } from 'commander';
import { setTimeout as after } from 'node:timers/promises';
import type { IntegrityJson, VerificationJson } from '../../../../base/integrity-json.ts';
import { AuthError } from '../../../../client/errors.ts';
import * as calls from '../../../../client/management/calls.ts';
import { problemsOf } from '../../../../client/management/node-problems.ts';
import { sizeText } from '../../../../client/management/size-text.ts';
import {
  callManagement,
  fetchCluster,
  requireAdmin,
  type ManagementOptions,
} from '../../../connect/call-management.ts';
import {
  EXIT_CODES,
  exitCodeOf,
  messageOf,
  NotFoundError,
  NotServingError,
  ReportedError,
} from '../../../exit-code.ts';
import { say, writeRows, type Terminal } from '../../../terminal/output.ts';
import { startProgress } from '../../../terminal/progress.ts';

const POLL_MS = 250;
/** A verification may take hours, so a short outage must not end the wait. */
const MAX_SILENCE_MS = 30_000;
/** Without a terminal, progress is printed as lines. */
const PROGRESS_LINE_INTERVAL_MS = 10_000;

interface Outcome extends Partial<IntegrityJson> {
  readonly node: string;
  readonly result: 'intact' | 'damaged' | 'unverified';
  readonly error?: string;
  readonly exitCode: number;
}

export function defineVerify(command: Command, terminal: Terminal): void {
  command
    .argument('[node...]', 'the nodes to verify (default: all nodes, one after another)')
    .addHelpText(
      'after',
      `
A node reads all its tables and verifies their checksums, while it continues to serve. It repairs
any damage from other replicas. Each node also does this in the background, once a week.
The node also verifies its manifest and other metadata files, and rewrites them if they are damaged.

The command needs an administrator. Ctrl-C does not stop the verification on the current node.
The exit code is 7 if damage was found, even if it has been repaired. Otherwise it is 6 if a node
did not respond, and 1 if a node could not check all its tables.

Examples:
  cairn node verify
  cairn node verify n2 -o json`,
    )
    .action(runVerify.bind(null, terminal));
}

async function runVerify(terminal: Terminal, given: readonly string[], options: ManagementOptions): Promise<void> {
  const outcomes: Outcome[] = [];
  for (const node of await chooseNodes(given, options)) {
    const outcome = await verifyNode(terminal, node, options);
    if (outcome.error !== undefined) say(terminal, `${node}: ${outcome.error}`);
    outcomes.push(outcome);
  }
  const json = outcomes.map(({ exitCode: _, ...outcome }) => outcome);
  await writeRows(terminal, options.output, json, ['NODE', 'RESULT', 'TABLES', 'SIZE', 'DAMAGED'], outcomes.map(rowOf));
  const exitCode = Math.max(...outcomes.map((outcome) => outcome.exitCode));
  if (exitCode !== EXIT_CODES.ok) throw new ReportedError(exitCode);
}

async function chooseNodes(given: readonly string[], options: ManagementOptions): Promise<string[]> {
  const { nodes } = await requireAdmin(fetchCluster(options), 'a verification');
  const all = nodes.map(({ id }) => id).toSorted((a, b) => (a < b ? -1 : 1));
  const unknown = given.find((id) => !all.includes(id));
  if (unknown !== undefined)
    throw new NotFoundError(`the cluster has no node "${unknown}"; its nodes are ${all.join(', ')}`);
  return given.length === 0 ? all : [...new Set(given)];
}

async function verifyNode(terminal: Terminal, node: string, options: ManagementOptions): Promise<Outcome> {
  let integrity: IntegrityJson;
  try {
    const { verification } = await callManagement(options, calls.verifyNode(node));
    integrity = await followVerification(terminal, node, verification!, options);
  } catch (error) {
    if (error instanceof AuthError) throw error;
    return { node, result: 'unverified', error: messageOf(error), exitCode: exitCodeOf(error) };
  }
  const { damagedTables, damagedFiles = [], error } = integrity.verification!;
  const details = { ...integrity, ...(error !== null && { error }) };
  const [problem] = problemsOf({ id: node, integrity });
  const damaged = [...damagedFiles, ...damagedTables];
  if (damaged.length > 0 || problem !== undefined) {
    for (const { message } of damaged) say(terminal, `${node}: ${message}`);
    const isRewritten = damagedFiles.every((file) => file.isRewritten);
    if (!isRewritten) say(terminal, `${node} cannot rewrite a damaged file, and may not start again. See its log.`);
    if (problem !== undefined) say(terminal, `${problem.summary}. ${problem.advice}`);
    else if (isRewritten) say(terminal, `${node} has repaired the damage. Check the disk.`);
    return { node, result: 'damaged', ...details, exitCode: EXIT_CODES.damaged };
  }
  if (error !== null) return { node, result: 'unverified', ...details, exitCode: EXIT_CODES.error };
  return { node, result: 'intact', ...details, exitCode: EXIT_CODES.ok };
}

/** Shows the progress until the verification has finished. */
async function followVerification(
  terminal: Terminal,
  node: string,
  { totalTables, totalBytes }: VerificationJson,
  options: ManagementOptions,
): Promise<IntegrityJson> {
  say(terminal, `${node}: verifying ${totalTables} ${totalTables === 1 ? 'table' : 'tables'}, ${sizeText(totalBytes)}`);
  using bar = startProgress(terminal, node, totalTables);
  let printedAtMs = performance.now();
  for (;;) {
    const integrity = await poll(node, options);
    const { verification } = integrity;
    if (verification === null)
      throw new NotServingError('the node restarted during the verification; run the command again');
    if (verification.state !== 'running') return integrity;
    bar.update(verification.checkedTables);
    if (terminal.stderr.isTTY !== true && performance.now() - printedAtMs >= PROGRESS_LINE_INTERVAL_MS) {
      say(terminal, `${node}: ${verification.checkedTables} of ${totalTables} tables`);
      printedAtMs = performance.now();
    }
  }
}

async function poll(node: string, options: ManagementOptions): Promise<IntegrityJson> {
  const deadlineMs = performance.now() + MAX_SILENCE_MS;
  for (;;) {
    await after(POLL_MS);
    try {
      return await callManagement(options, calls.getVerification(node));
    } catch (error) {
      if (!(error instanceof NotServingError) || performance.now() > deadlineMs) throw error;
    }
  }
}

function rowOf({ node, result, verification }: Outcome): string[] {
  if (!verification) return [node, result, '-', '-', '-'];
  const { checkedTables, checkedBytes, damagedTables, damagedFiles = [] } = verification;
  return [
    node,
    result,
    String(checkedTables),
    sizeText(checkedBytes),
    String(damagedTables.length + damagedFiles.length),
  ];
}
