// The `cairn` command has more than thirty subcommands, and a script may run it thousands of times.
// Loading all of them would take longer than a `get`. So this file has only their names and
// summaries, and imports the module of a subcommand when the command line names it.

import { readFileSync } from 'node:fs';
import { Command, Help, type Option } from 'commander';
import { NO_STEPS } from '../base/clock-steps.ts';
import { packageFile } from '../base/package-file.ts';
import { useClockSteps } from './terminal/cluster-times.ts';
import { mayNameOptions } from '../server/config/option-names.ts';
import { AuthError } from '../client/errors.ts';
import { explainDeniedAccess } from '../platform/disk/denied-access.ts';
import { setSignalDefaults } from '../platform/process/signals.ts';
import { checkArguments } from './input/arguments.ts';
import { commandName } from './command-name.ts';
import { exitCodeOf, messageOf, ReportedError, UsageError } from './exit-code.ts';
import { commandInsteadOf, IMPOSSIBLE_SUBCOMMANDS, SUBCOMMAND_INSTEAD } from './foreign-commands.ts';
import { colour, guardTerminal, say, warn, type Terminal } from './terminal/output.ts';
import { repeatedFlagWarnings, trackRepeatedFlags } from './input/repeated-flags.ts';

const MANIFEST = packageFile('package.json');

interface CommandEntry {
  /** The name and its arguments. */
  readonly usage: string;
  readonly summary: string;
  /** Loads the function that adds options, examples and action. */
  readonly load: () => Promise<(command: Command, terminal: Terminal) => void>;
}

const KEY_COMMANDS: readonly CommandEntry[] = [
  {
    usage: 'get <key> [keys...]',
    summary: 'print the values of keys; exit code 3 if a key is missing',
    load: async () => (await import('./commands/data/key-commands.ts')).defineGet,
  },
  {
    usage: 'put <key> [value]',
    summary: 'store a value: JSON, a file, or standard input',
    load: async () => (await import('./commands/data/key-commands.ts')).definePut,
  },
  {
    usage: 'patch [key] [patch]',
    summary: 'change parts of a JSON value with a merge patch or a JSON patch',
    load: async () => (await import('./commands/data/key-commands.ts')).definePatch,
  },
  {
    usage: 'update [key] [update]',
    summary: 'change parts of a JSON value with operators such as $set and $inc',
    load: async () => (await import('./commands/data/key-commands.ts')).defineUpdate,
  },
  {
    usage: 'incr <key> [amount]',
    summary: 'add to a counter in one atomic step',
    load: async () => (await import('./commands/data/incr-command.ts')).defineIncrement,
  },
  {
    usage: 'append <prefix> [value]',
    summary: 'store a value under the next number of a counter',
    load: async () => (await import('./commands/data/append-command.ts')).defineAppend,
  },
  {
    usage: 'touch <key>',
    summary: 'set a new time to live for a key, without changing its value',
    load: async () => (await import('./commands/data/key-commands.ts')).defineTouch,
  },
  {
    usage: 'del [key]',
    summary: 'delete a key, or the keys with a prefix or a filter',
    load: async () => (await import('./commands/data/key-commands.ts')).defineDelete,
  },
  {
    usage: 'range [prefix]',
    summary: 'print keys and values in order, as they are at one point in time',
    load: async () => (await import('./commands/data/range-command.ts')).defineRange,
  },
  {
    usage: 'ls [prefix]',
    summary: 'list keys as a folder lists files, grouped by /',
    load: async () => (await import('./commands/data/range-command.ts')).defineList,
  },
  {
    usage: 'count [prefix] [filter]',
    summary: 'print how many keys there are',
    load: async () => (await import('./commands/data/count-command.ts')).defineCount,
  },
  {
    usage: 'batch [file]',
    summary: 'put and delete many keys, one JSON object per line',
    load: async () => (await import('./commands/data/batch-command.ts')).defineBatch,
  },
  {
    usage: 'txn [file]',
    summary: 'run a transaction: check conditions on keys, then change several keys atomically',
    load: async () => (await import('./commands/data/txn-command.ts')).defineTxn,
  },
  {
    usage: 'lock <name> <command...>',
    summary: 'run a command under a cluster-wide lock, so that only one runs at a time',
    load: async () => (await import('./commands/data/lock-command.ts')).defineLock,
  },
];

const QUERY_COMMANDS: readonly CommandEntry[] = [
  {
    usage: 'query <prefix> [filter]',
    summary: 'print the JSON values that match a filter',
    load: async () => (await import('./commands/data/query-command.ts')).defineQuery,
  },
  {
    usage: 'aggregate <prefix> [filter]',
    summary: 'count, sum and group JSON values',
    load: async () => (await import('./commands/data/aggregate-command.ts')).defineAggregate,
  },
  {
    usage: 'index',
    summary: 'create, list and delete the indexes that make queries faster',
    load: async () => (await import('./commands/data/index-command.ts')).defineIndex,
  },
  {
    usage: 'sql [statements]',
    summary: 'run SQL on keys with DuckDB; write Parquet or CSV',
    load: async () => (await import('./commands/sql/sql-command.ts')).defineSql,
  },
  {
    usage: 'schema',
    summary: 'validate the values under a prefix with a JSON Schema; generate TypeScript types',
    load: async () => (await import('./commands/data/schema-command.ts')).defineSchema,
  },
  {
    usage: 'watch [prefix...]',
    summary: 'print the changes of keys as they happen, until Ctrl-C',
    load: async () => (await import('./commands/data/watch-command.ts')).defineWatch,
  },
  {
    usage: 'feed',
    summary: 'have the cluster deliver changes to a webhook, to NATS or to files',
    load: async () => (await import('./commands/feeds/feed-command.ts')).defineFeed,
  },
  {
    usage: 'plugin',
    summary: 'show the plugins of a node: state, restarts, routes and triggers',
    load: async () => (await import('./commands/plugins/plugin-command.ts')).definePlugin,
  },
  {
    usage: 'model',
    summary: 'store ONNX models, and run them on stored values',
    load: async () => (await import('./commands/models/model-command.ts')).defineModel,
  },
];

const HISTORY_COMMANDS: readonly CommandEntry[] = [
  {
    usage: 'log <key>',
    summary: 'print the versions of a key, newest first',
    load: async () => (await import('./commands/data/log-command.ts')).defineLog,
  },
  {
    usage: 'diff <key> [from] [to]',
    summary: 'show the difference between two versions of a value',
    load: async () => (await import('./commands/data/diff-command.ts')).defineDiff,
  },
  {
    usage: 'restore [key-or-backup]',
    summary: 'restore a key or a prefix to an earlier time, or restore a backup',
    load: async () => (await import('./commands/backup/restore-command.ts')).defineRestore,
  },
  {
    usage: 'backup',
    summary: 'start, stop, list and verify backups',
    load: async () => (await import('./commands/backup/backup-command.ts')).defineBackup,
  },
  {
    usage: 'salvage <target>',
    summary: 'rescue data: write a backup from the data directories of stopped nodes',
    load: async () => (await import('./commands/backup/salvage-command.ts')).defineSalvage,
  },
  {
    usage: 'export [prefix]',
    summary: 'write keys and values to a file, one JSON object per line',
    load: async () => (await import('./commands/transfer/export-command.ts')).defineExport,
  },
  {
    usage: 'import [file]',
    summary: 'import keys from an export, JSON, CSV, etcd, Consul or MongoDB',
    load: async () => (await import('./commands/transfer/import/import-command.ts')).defineImport,
  },
];

const CLUSTER_COMMANDS: readonly CommandEntry[] = [
  {
    usage: 'serve',
    summary: 'run a node',
    load: async () => (await import('./commands/admin/serve-command.ts')).defineServe,
  },
  {
    usage: 'playground [serve-options...]',
    summary: 'run a whole cluster on this machine until Ctrl-C',
    load: async () => (await import('./commands/dev/playground-command.ts')).definePlayground,
  },
  {
    usage: 'doctor',
    summary: 'check that a node can run here: disk, clock, ports, libraries',
    load: async () => (await import('./commands/admin/doctor-command.ts')).defineDoctor,
  },
  {
    usage: 'cluster',
    summary: 'show the state of a cluster; split its partitions; finish an upgrade',
    load: async () => (await import('./commands/admin/cluster-command.ts')).defineCluster,
  },
  {
    usage: 'top',
    summary: 'show which users, clients, calls, prefixes and keys cause the load',
    load: async () => (await import('./commands/diagnosis/top-command.ts')).defineTop,
  },
  {
    usage: 'slow',
    summary: 'list the slow requests of all nodes, with their users, keys and plans',
    load: async () => (await import('./commands/diagnosis/slow-command.ts')).defineSlow,
  },
  {
    usage: 'du [prefix]',
    summary: 'show which prefixes and values are large, and what else fills the disks',
    load: async () => (await import('./commands/diagnosis/du-command.ts')).defineDu,
  },
  {
    usage: 'node',
    summary: 'list, verify, drain and remove nodes; set weights and leaders',
    load: async () => (await import('./commands/admin/node-command.ts')).defineNode,
  },
  {
    usage: 'etcd',
    summary: "enable etcd's API for Kubernetes and etcdctl, show its state, or import an etcd",
    load: async () => (await import('./commands/etcd/etcd-command.ts')).defineEtcd,
  },
  {
    usage: 'mirror',
    summary: 'show the replication state of a mirror cluster (an edge or a standby); fail over to a standby',
    load: async () => (await import('./commands/mirror/mirror-command.ts')).defineMirror,
  },
  {
    usage: 'bench',
    summary: 'measure a node under load; writes keys that begin with bench:',
    load: async () => (await import('./commands/dev/bench-command.ts')).defineBench,
  },
  {
    usage: 'sim [options...]',
    summary: 'test Cairn in simulated clusters with faults',
    load: async () => (await import('./commands/dev/sim-command.ts')).defineSim,
  },
];

const SETUP_COMMANDS: readonly CommandEntry[] = [
  {
    usage: 'init',
    summary: 'create the first administrator of a cluster',
    load: async () => (await import('./commands/admin/init-command.ts')).defineInit,
  },
  {
    usage: 'auth',
    summary: "log in, turn authentication on and off, and check a user's rights",
    load: async () => (await import('./commands/admin/auth-command.ts')).defineAuth,
  },
  {
    usage: 'user',
    summary: 'list, add, change and delete users',
    load: async () => (await import('./commands/admin/user-command.ts')).defineUser,
  },
  {
    usage: 'role',
    summary: 'list, set and delete roles, which grant rights to users',
    load: async () => (await import('./commands/admin/role-command.ts')).defineRole,
  },
  {
    usage: 'token',
    summary: 'create, list and revoke tokens for programs',
    load: async () => (await import('./commands/admin/token-command.ts')).defineToken,
  },
  {
    usage: 'cert',
    summary: 'create keys and certificates for nodes with TLS',
    load: async () => (await import('./commands/admin/cert-command.ts')).defineCert,
  },
  {
    usage: 'key',
    summary: 'create keys for encryption at rest, and show the progress of a key rotation',
    load: async () => (await import('./commands/admin/key-command.ts')).defineKey,
  },
  {
    usage: 'context',
    summary: 'save the connection settings of clusters, and switch between them',
    load: async () => (await import('./commands/admin/context-command.ts')).defineContext,
  },
  {
    usage: 'completion <shell>',
    summary: 'print a script with which bash, zsh or fish completes commands',
    load: async () => {
      const { defineCompletion } = await import('./commands/admin/completion-command.ts');
      return (command, terminal) => defineCompletion(command, terminal, buildProgram);
    },
  },
];

/** `cairn --help` lists the commands in this order, under the headings of docs/guides/cli.md. */
const COMMAND_GROUPS: Readonly<Record<string, readonly CommandEntry[]>> = {
  'Read and write keys:': KEY_COMMANDS,
  'Query and process data:': QUERY_COMMANDS,
  'History, backups and exports:': HISTORY_COMMANDS,
  'Run a cluster:': CLUSTER_COMMANDS,
  'Security and setup:': SETUP_COMMANDS,
};

const NAMES = Object.values(COMMAND_GROUPS)
  .flat()
  .map(({ usage }) => usage.split(' ')[0]!);

/** A surplus argument, or the value of an unknown option, may be a password. */
function withoutRejectedValues(message: string): string {
  return message
    .replace(/^(error: too many arguments.*? but got \d+):.*/s, '$1.\n')
    .replace(/^(error: unknown option '[^=']+)=.*'/s, "$1'");
}

/** Loads only the commands that are named: loading all of them takes longer than a `get`. */
export async function buildProgram(commandLine: readonly string[], terminal: Terminal): Promise<Command> {
  const { version } = JSON.parse(readFileSync(MANIFEST, 'utf8')) as { version: string };
  const program = new Command('cairn')
    .description('Cairn, a distributed JSON key/value store')
    .version(version)
    .showHelpAfterError('(see --help)')
    .configureHelp({ groupItems: groupWithOwnOptionsFirst })
    .exitOverride()
    .hook('preAction', async (_, command) => {
      useClockSteps(NO_STEPS);
      // `serve` warns in its log.
      if (command.name() !== 'serve') for (const text of repeatedFlagWarnings(command)) warn(terminal, text);
      await checkVariables(command, terminal);
      const { takeTarget } = await import('./connect/take-target.ts');
      await takeTarget(command, terminal);
    })
    .configureOutput({
      writeOut: (text) => void terminal.stdout.write(text),
      writeErr: (text) => void terminal.stderr.write(text),
      outputError: (text, write) => write(withoutRejectedValues(text)),
    })
    .addHelpText(
      'after',
      `
Commands talk to a node on this machine. --url or CAIRN_URL names another one, and \`cairn context\`
keeps several clusters. CAIRN_ENDPOINTS, CAIRN_HTTP and CAIRN_MANAGEMENT name single ports, unless
--url or --context is given. Nodes with authentication need a token: in CAIRN_TOKEN, in a file for
--token-file, or in the context. Data goes to standard output, messages to standard error.

Exit codes: 0 done, 1 error, 2 wrong usage, 3 not found, 4 condition failed, 5 not allowed,
6 unavailable, 7 data is damaged or lost.

Examples:
  cairn serve                                     a node with its data in ./data
  cairn playground --nodes 3                      a cluster on this machine; Ctrl-C stops it
  cairn put user:123 '{"name":"John","age":30}'
  cairn get user:123
  cairn range user: -o table
  cairn query user: '{"age":{"$gte":18}}'         values that match a filter
  cairn log user:123                              the versions of a key
  cairn watch user:                               what happens to keys, as it happens
  cairn feed list                                 feeds that deliver changes to other systems
  cairn schema set user: user.schema.json         refuse values that do not fit
  cairn lock nightly -- ./backup.sh               on one machine at a time
  cairn cluster status                            nodes, leaders, lag
  cairn count --url http://db1:8080               a node on another machine
  cairn node list                                 the members of the cluster
  cairn auth login --user ann                     a token for nodes with authentication
  cairn bench --op put --seconds 5
  cairn sim --seeds 20                            test simulated clusters with faults
  cairn doctor                                    check disk, clock, ports and libraries`,
    );
  for (const [heading, entries] of Object.entries(COMMAND_GROUPS)) {
    program.commandsGroup(heading);
    for (const { usage, summary, load } of entries) {
      const command = program.command(usage).description(summary);
      if (commandLine.includes(command.name())) (await load())(command, terminal);
    }
  }
  // Unless it is declared, the help command gets a heading of its own.
  program.helpCommand(true);
  trackRepeatedFlags(program);
  return program;
}

/** Commander orders help groups by their first definition, and many commands define their connection options first. */
function groupWithOwnOptionsFirst<T extends Command | Option>(
  defined: T[],
  visible: T[],
  headingOf: (item: T) => string,
): Map<string, T[]> {
  const groups = [...new Help().groupItems(defined, visible, headingOf)];
  return new Map(groups.toSorted(([a], [b]) => Number(b === 'Options:') - Number(a === 'Options:')));
}

/** Warns of unknown CAIRN_ variables, or throws a UsageError for a near miss. `serve` does both itself. */
async function checkVariables(command: Command, terminal: Terminal): Promise<void> {
  // Loading the list of options takes time, and most users set none of them.
  if (command.name() === 'serve' || !mayNameOptions(terminal.environment)) return;
  const { ignoredVariables } = await import('../server/config/load.ts');
  const { ignored, hints } = ignoredVariables(terminal.environment);
  if (ignored.length === 0) return;
  const { refuseMisspeltTarget } = await import('./connect/take-target.ts');
  refuseMisspeltTarget(command, terminal, ignored);
  warn(terminal, [`unknown variables are ignored: ${ignored.join(', ')}`, ...hints].join('\n  '));
}

/**
 * Moves options that stand in front of the command behind its arguments, as commander wants them:
 * `cairn --endpoints a:9090 get key`.
 */
function inOrder(commandLine: readonly string[]): string[] {
  // A context may have the same name as a command.
  const at = commandLine.findIndex((word, i) => NAMES.includes(word) && commandLine[i - 1] !== '--context');
  if (at <= 0 || !commandLine[0]!.startsWith('-')) return [...commandLine];
  const [options, rest] = [commandLine.slice(0, at), commandLine.slice(at)];
  const end = rest.includes('--') ? rest.indexOf('--') : rest.length;
  return [...rest.slice(0, end), ...options, ...rest.slice(end)];
}

/** Throws a UsageError for a command that other stores have, with the one that Cairn has for it. */
function refuseForeign([first = '', second = '']: readonly string[], { environment }: Terminal): void {
  const reason = IMPOSSIBLE_SUBCOMMANDS.get(`${first} ${second}`);
  if (reason !== undefined) throw new UsageError(reason);
  const [unknown, instead] = NAMES.includes(first)
    ? [second, SUBCOMMAND_INSTEAD.get(`${first} ${second}`) ?? null]
    : [first, NAMES.find((name) => name === first.toLowerCase()) ?? commandInsteadOf(first)];
  if (instead === null) return;
  throw new UsageError(`unknown command '${unknown}'; did you mean \`${commandName(environment)} ${instead}\`?`);
}

/** Runs one command line (without node and script); resolves with the exit code. */
export async function run(commandLine: readonly string[], streams: Terminal): Promise<number> {
  if (streams.ownsProcess === true) setSignalDefaults();
  const terminal = guardTerminal(streams);
  let context: string | undefined;
  let hasTokenFile = false;
  let dataDirs: string[] = [];
  try {
    checkArguments(commandLine);
    const words = inOrder(commandLine);
    refuseForeign(words, terminal);
    const program = await buildProgram(words, terminal);
    program.hook('preAction', (_, command) => {
      context = command.getOptionValue('usedContext') as string | undefined;
      hasTokenFile = command.getOptionValueSource('tokenFile') === 'cli';
      // `serve` also takes its directory from a file, so it explains the error itself.
      if (command.name() !== 'serve') dataDirs = [command.getOptionValue('dataDir') ?? []].flat() as string[];
    });
    await program.parseAsync(words, { from: 'user' });
    return 0;
  } catch (error) {
    explainDeniedAccess(error, dataDirs);
    // Commander has already printed what is wrong.
    const isReported = error instanceof ReportedError || (error instanceof Error && error.name === 'CommanderError');
    if (!isReported) say(terminal, `${colour(terminal, 'red', 'error')}: ${messageOf(error)}`);
    if (error instanceof AuthError && error.code === 'unauthenticated') {
      const cairn = commandName(terminal.environment);
      const login = `${cairn} auth login --user NAME`;
      if (hasTokenFile) say(terminal, `Replace the token in --token-file: ${cairn} token create --user NAME`);
      else if (context === undefined) say(terminal, `Log in: export CAIRN_TOKEN=$(${login})`);
      else say(terminal, `Log in: ${login} --context ${context} --save`);
    }
    return exitCodeOf(error);
  }
}
