import type { Command } from 'commander';
import { REWOUND, type MirrorStatusJson } from '../../../base/mirror-json.ts';
import { NO_BACKUP } from '../../../base/promotion-json.ts';
import * as calls from '../../../client/management/calls.ts';
import { durationText } from '../../../client/management/duration-text.ts';
import {
  addManagementOptions,
  callManagement,
  checkedName,
  fetchClockSteps,
  type ManagementOptions,
} from '../../connect/call-management.ts';
import { EXIT_CODES, NotServingError, ReportedError, UsageError } from '../../exit-code.ts';
import {
  labelled,
  printable,
  say,
  tabbed,
  table,
  timeOf,
  write,
  writeOutcome,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.ts';
import { confirm } from '../../terminal/questions.ts';

type PromoteOptions = ManagementOptions & { readonly force?: true; readonly yes?: true };

type ForgetOptions = ManagementOptions & { readonly formerSource?: true };

/** The standby may have to fetch the last changes from far away. */
const PROMOTE_MS = 120_000;

const PROMOTE_HELP = `
Run this command against the standby. It demotes the source, copies its last changes and loses no write.
To switch back, run it against the other cluster. The exit code is 4 if nothing was changed. After
exit code 6 the promotion might still be in progress: repeat the command to wait for it.

--force does not wait for the source. The writes that the standby lacks are lost, and both clusters
may accept writes until the old source is demoted.

Examples:
  cairn mirror promote --url https://us1.example:8080
  cairn mirror promote --force               when the source is lost`;

const UNFENCED = 'the old source is not demoted yet, and may accept writes: keep clients away from it';

export function defineMirror(mirror: Command, terminal: Terminal): void {
  mirror.addHelpText(
    'after',
    `
A mirror follows another cluster, its source. An edge follows some prefixes, and a standby follows
everything. \`cairn serve --mirror-from\` starts one.

Examples:
  cairn mirror status                        role, state and lag; a source also lists its standbys
  cairn mirror promote                       make this standby the source, without a loss
  cairn mirror promote --force               when the source is lost
  cairn mirror forget us                     at the source: unregister the standby "us"
  cairn mirror forget --former-source        after --force: the old source is gone for good`,
  );
  const add = (name: string, description: string, timeoutMs?: number): Command =>
    addManagementOptions(mirror.command(name).description(description), { timeoutMs });
  add(
    'status',
    "show the cluster's mirror role, state and lag; exit code 6 if it cannot reach its source, " +
      '1 if its data has diverged from the source',
  ).action(status.bind(null, terminal));
  add('promote', 'fail over: make this standby cluster the source, which accepts the writes', PROMOTE_MS)
    .option('--force', 'promote without waiting for the source; writes that the standby has not yet copied are lost')
    .option('-y, --yes', 'with --force: do not ask for confirmation')
    .addHelpText('after', PROMOTE_HELP)
    .action(promote.bind(null, terminal));
  add(
    'forget [name]',
    'unregister a standby, so that the source stops keeping old changes for it; exit code 3 if it is not registered',
  )
    .option(
      '--former-source',
      'after `promote --force`, this cluster keeps trying to reach the old source to stop it from accepting ' +
        'writes; this option ends those attempts',
    )
    .action((name: string | undefined, options: ForgetOptions) => {
      if ((name === undefined) !== (options.formerSource === true))
        throw new UsageError('pass either the name of a standby or --former-source');
      return name === undefined ? forgetFormerSource(terminal, options) : forget(terminal, name, options);
    });
}

async function status(terminal: Terminal, options: ManagementOptions): Promise<void> {
  const found = await callManagement(options, calls.getMirror);
  if (options.output === 'table') await fetchClockSteps(options);
  await printStatus(terminal, options.output, found);
  if (found.role === 'source' && found.standbys === undefined)
    say(terminal, 'listing standbys requires the right "metrics"');
  if (found.state === 'offline') throw new ReportedError(EXIT_CODES.unavailable);
  if (found.state === 'diverged') throw new ReportedError(EXIT_CODES.error);
}

async function promote(terminal: Terminal, options: PromoteOptions): Promise<void> {
  const { role, state, revision, error: cause } = await callManagement(options, calls.getMirror);
  // A cluster that is not a standby rejects the call or repeats its earlier response, so no confirmation is needed.
  const force = options.force === true && role === 'standby';
  if (force) await fetchClockSteps(options);
  if (force && cause?.startsWith(REWOUND) === true) {
    say(
      terminal,
      `The source was rolled back to an older copy. This standby keeps its data up to ${timeOf(revision)}.`,
    );
    say(terminal, 'Writes that the source has accepted since it was rolled back are lost.');
    await confirm(terminal, options, 'Is the source stopped?');
  } else if (force && state === 'diverged') {
    say(
      terminal,
      `This cluster has diverged: another cluster is the source. This cluster has the data up to ${timeOf(revision)}.`,
    );
    say(
      terminal,
      'A forced promotion creates a second source, which lacks the writes of that cluster and may demote it.',
    );
    await confirm(terminal, options, 'Is the other cluster lost or stopped for good?');
  } else if (force) {
    if (revision > 0)
      say(terminal, `This standby has the data up to ${timeOf(revision)}. Later writes of the source are lost.`);
    say(
      terminal,
      'Both clusters may accept writes until the old source is demoted: stop it, or keep clients away from it.',
    );
    await confirm(terminal, options, 'Promote this standby without its source?');
  }
  const answer = await callManagement(options, calls.promote(force)).catch((error: unknown) => {
    if (!(error instanceof NotServingError)) throw error;
    throw new NotServingError(
      `${error.message}\nThe promotion may have begun. Run the same command again to wait for it.`,
    );
  });
  if (options.output === 'json') await write(terminal, `${JSON.stringify(answer)}\n`);
  if (options.output === 'raw') await write(terminal, `${answer.revision}\n`);
  const data = answer.forced
    ? `the data up to ${answer.time}, revision ${answer.revision}`
    : 'every write of the old source, which is demoted';
  say(terminal, `This cluster is the source. It has ${data}.`);
  if (answer.lacksBackup) say(terminal, `warning: ${NO_BACKUP}`);
  if (answer.inexactPartitions === undefined) return;
  const lost =
    `The partitions ${answer.inexactPartitions.join(', ')} could not be rolled back to that revision, ` +
    'because they no longer had its history.';
  say(terminal, `${lost} They may have later changes, also parts of transactions: check the data.`);
}

async function forgetFormerSource(terminal: Terminal, options: ManagementOptions): Promise<void> {
  const answer = await callManagement(options, calls.forgetFormerSource);
  const message =
    'this cluster no longer tries to demote the old source, which would therefore accept writes if it ran again: ' +
    "empty that source's data directories before it starts again";
  await writeOutcome(terminal, options.output, JSON.stringify(answer), message);
}

async function forget(terminal: Terminal, name: string, options: ManagementOptions): Promise<void> {
  const answer = await callManagement(options, calls.forgetStandby(checkedName(name, 'a standby')));
  const message =
    `unregistered the standby ${printable(name)}: the source no longer keeps old changes for it. ` +
    'If that standby is still running, stop it, or it will register again';
  await writeOutcome(terminal, options.output, JSON.stringify(answer), message);
}

function printStatus(terminal: Terminal, output: OutputFormat, status: MirrorStatusJson): Promise<void> {
  if (output === 'json') return write(terminal, `${JSON.stringify(status)}\n`);
  return write(terminal, output === 'raw' ? rawText(status) : factsText(status) + standbysText(status));
}

function factsText(status: MirrorStatusJson): string {
  const { role, name, state, error, revision, stalenessMs, prefixes, unfencedSource, warnings = [] } = status;
  const isMirror = role !== 'source';
  const facts = Object.entries({
    role,
    name,
    state,
    error,
    mark: isMirror ? watermarkText(revision) : undefined,
    lag: isMirror ? stalenessText(stalenessMs) : undefined,
    prefixes: prefixes?.map((prefix) => (prefix === '' ? 'all keys' : JSON.stringify(prefix))).join(', '),
    warning: unfencedSource === true ? UNFENCED : undefined,
  }).filter((fact): fact is [string, string] => fact[1] !== undefined);
  for (const warning of warnings) facts.push(['warning', warning]);
  return labelled(facts);
}

function standbysText({ standbys = [] }: MirrorStatusJson): string {
  if (standbys.length === 0) return '';
  const rows = standbys.map(({ name, revision, lagSeconds }) => [
    name,
    durationText(lagSeconds * 1000),
    watermarkText(revision),
  ]);
  return `\n${table(['STANDBY', 'LAG', 'MARK'], rows)}`;
}

/** A line for each member, each prefix and each standby, with tabs and without units. */
function rawText({ prefixes = [], standbys = [], warnings = [], ...members }: MirrorStatusJson): string {
  const rows = [
    ...Object.entries(members),
    ...prefixes.map((prefix) => ['prefix', prefix]),
    ...warnings.map((warning) => ['warning', warning]),
    ...standbys.map(({ name, revision, lagSeconds }) => ['standby', name, revision, lagSeconds]),
  ];
  return tabbed(rows.map((row) => row.map(String)));
}

function watermarkText(revision: number): string {
  return revision === 0 ? 'none until the initial copy is complete' : `${revision} (${timeOf(revision)})`;
}

function stalenessText(ms: number | undefined): string {
  if (ms === undefined) return 'unknown';
  return `at most ${ms < 10_000 ? `${Math.ceil(ms)} ms` : durationText(ms)}`;
}
