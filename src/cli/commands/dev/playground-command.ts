import { Option, type Command } from 'commander';
import { shellWord } from '../../../encoding/text/shell-word.ts';
import { neverBlock, openLineOutput } from '../../../platform/process/line-output.ts';
import { commandName } from '../../command-name.ts';
import { addOutputOption, type OutputOptions } from '../../connect/connection-options.ts';
import { endSignals } from '../../../platform/process/signals.ts';
import { limitExitWait, onEndSignals } from '../../process/end-signals.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { colour, write, writeRows, type Terminal } from '../../terminal/output.ts';
import { enableEtcd, etcdExamples } from './playground/etcd.ts';
import { openHome, type Home } from './playground/home.ts';
import { Playground, type PlaygroundNode } from './playground/playground.ts';
import { admitAdministrator, makeCertificates, passwordIn, type Administrator } from './playground/secure.ts';
import { zoneList } from './playground/zones.ts';
import { asWrittenTo } from '../../terminal/terminal-guard.ts';
import { ListOption } from '../../input/repeated-flags.ts';

type Options = OutputOptions & {
  readonly nodes?: string;
  readonly zones?: readonly string[];
  readonly port?: number;
  readonly dir?: string;
  readonly keep?: true;
  readonly secure?: true;
  readonly etcd?: true;
  readonly verbose?: true;
};

const DEFAULT_NODES = 3;
const MAX_NODES = 9;
const KEY = 'user:123';

export function definePlayground(playground: Command, terminal: Terminal): void {
  playground
    .addOption(
      new Option('--nodes <count>', `number of nodes (default: ${DEFAULT_NODES}, or one for each zone)`).choices(
        Array.from({ length: MAX_NODES }, (_, i) => String(i + 1)),
      ),
    )
    .addOption(
      new ListOption(
        '--zones <list>',
        'zone names, such as a,b,c, which are assigned to the nodes round-robin',
        (text) => zoneList(text, MAX_NODES),
      ),
    )
    .option(
      '--port <first>',
      'first port number to use; each node needs four ports; 0 picks free ports',
      wholeNumber(0),
    )
    .option('--dir <path>', 'keep data and logs here (default: a temporary directory, removed at the end)')
    .option('--keep', 'keep the temporary directory with data and logs after the cluster stops')
    .option('--secure', 'turn on TLS and authentication, and create an administrator')
    .option('--etcd', "also serve etcd's API, on an extra port of each node")
    .option('--verbose', "print every line of the nodes' logs, not only warnings")
    .addHelpText(
      'after',
      `
Without --port, n1 has the ports of \`cairn serve\`, and each further node has ports 100 higher. If one
is taken, the node gets another free port. A playground reserves these ports by holding port 10999.
If that port is taken, as by another playground, all nodes get other free ports.

Each node writes its log to a file beside its data. A node that ends is reported and not restarted.
Three nodes survive the loss of one, five the loss of two. Nodes have 16 MiB memtables and a 64 MiB
block cache. Options after -- go to every node.

Ctrl-C or SIGTERM stops the nodes one after the other. Another signal, at least 1 s later, kills them.

Examples:
  cairn playground
  cairn playground --secure                  prints how to log in
  cairn playground --etcd                    prints a command for etcdctl
  cairn playground --nodes 5 --port 7000
  cairn playground --zones a,b,c --nodes 6   prints how to lose a zone
  cairn playground --dir ./playground        the next run has the same data and ports
  cairn playground -- --encryption-key-file keys
  cairn playground -- --memtable-size-mb 100 --log-level debug`,
    )
    .action((serveFlags: readonly string[], options: Options) =>
      runPlayground(terminal, serveFlags, options).finally(() => limitExitWait(terminal)),
    );
  addOutputOption(playground, 'table');
}

async function runPlayground(terminal: Terminal, serveFlags: readonly string[], options: Options): Promise<void> {
  const home = await openHome({
    directory: options.dir ?? null,
    keep: options.keep === true,
    nodes: options.nodes === undefined ? undefined : Number(options.nodes),
    defaultNodes: options.zones?.length ?? DEFAULT_NODES,
    zones: options.zones,
    firstPort: options.port,
    secure: options.secure === true,
    etcd: options.etcd === true,
  });
  if (home.isSecure) {
    await makeCertificates(home).catch((error: unknown) => {
      home.removeAtOnce();
      throw error;
    });
  }
  // A stopped terminal must keep the playground neither from reading the logs of its nodes nor from
  // ending them.
  const output = openLineOutput(process.stderr, (lostLines) =>
    say(`${lostLines} lines were dropped; see the log files of the nodes`),
  );
  const say = (text: string): void => output.write(asWrittenTo(terminal.stderr, `${text}\n`));
  neverBlock(process.stdout);
  const playground = new Playground({
    home,
    serveFlags,
    environment: terminal.environment,
    verbose: options.verbose === true,
    say,
  });
  say(`starting ${home.ports.length} ${home.ports.length === 1 ? 'node' : 'nodes'} in ${home.directory}`);
  // However this process exits, it ends its nodes.
  const onExit = (): void => {
    playground.kill();
    home.removeAtOnce();
  };
  process.once('exit', onExit);
  let isKilled = false;
  const interrupted = new Promise<void>((resolve) => {
    onEndSignals(
      endSignals(),
      () => resolve(),
      () => {
        isKilled = true;
        playground.kill();
      },
    );
  });
  try {
    const started = playground.ready().then(() => setUp(home));
    const administrator = await Promise.race([started, interrupted.then(() => 'interrupted' as const)]);
    if (administrator !== 'interrupted') {
      await Promise.race([printNodes(terminal, options, home, playground.nodes, administrator), interrupted]);
      const after = home.staysBehind
        ? `data and logs stay in ${home.directory}`
        : `its data in ${home.directory} is removed`;
      say(`${colour(terminal, 'green', 'Ready.')} Ctrl-C stops the cluster; ${after}.`);
      const first = await Promise.race([
        interrupted.then(() => 'interrupted'),
        playground.allEnded.then(() => 'all ended'),
      ]);
      if (first === 'all ended') throw new Error('all nodes have ended');
    }
    say('stopping the nodes');
  } finally {
    await playground.stop();
    const reason = home.remove();
    if (reason !== null) say(`${home.directory} is not removed: ${reason}`);
    else if (home.staysBehind) say(`data and logs are in ${home.directory}`);
    process.off('exit', onExit);
  }
  if (isKilled) throw new Error('the nodes were killed before they had finished shutting down');
}

/** Resolves with the administrator of a secure playground. All nodes must be ready. */
async function setUp(home: Home): Promise<Administrator | null> {
  const administrator = home.isSecure ? await admitAdministrator(home) : null;
  if (home.ports[0]!.etcd !== undefined) await enableEtcd(home, administrator);
  return administrator;
}

async function printNodes(
  terminal: Terminal,
  { output }: Options,
  home: Home,
  nodes: readonly PlaygroundNode[],
  administrator: Administrator | null,
): Promise<void> {
  const rows = nodes.map(({ zone, id, http, management, client, etcd, pid, dataDir }) => [
    ...(zone === undefined ? [] : [zone]),
    ...[id, http, management, client, ...(etcd === undefined ? [] : [etcd]), String(pid), dataDir],
  ]);
  const ports = ['HTTP', 'MANAGEMENT', 'CLIENT', ...(nodes[0]!.etcd === undefined ? [] : ['ETCD'])];
  const header = [...(home.zones.length === 0 ? [] : ['ZONE']), 'NODE', ...ports, 'PID', 'DATA'];
  const answer = { directory: home.directory, nodes, ...administrator };
  await writeRows(terminal, output, answer, header, rows, nodes.map(({ http }) => `${http}\n`).join(''));
  if (output !== 'table') return;
  const cairn = commandName(terminal.environment);
  await write(terminal, `\n${examples(nodes, cairn, administrator)}\n`);
  if (administrator !== null) await write(terminal, `${consoleLogin(nodes[0]!, cairn, administrator)}\n`);
}

/** Commands to try. `cairn` is the command that the user types for this program. */
export function examples(
  nodes: readonly PlaygroundNode[],
  cairn: string,
  administrator: Administrator | null = null,
): string {
  const [first, last] = [nodes[0]!, nodes.at(-1)!];
  const curl =
    administrator === null ? 'curl' : 'curl --cacert "$CAIRN_TLS_CA" -H "Authorization: Bearer $CAIRN_TOKEN"';
  const lines = [
    `export CAIRN_URL=${nodes.map(({ http }) => http).join(',')}`,
    ...(administrator === null
      ? []
      : [
          `export CAIRN_TLS_CA=${shellWord(administrator.caFile)}`,
          `export CAIRN_TOKEN=$(cat ${shellWord(administrator.tokenFile)})`,
        ]),
    `${curl} -X PUT ${first.http}/api/v1/kv/${KEY} -d '{"value": {"name": "John", "age": 30}}'`,
    `${curl} ${last.http}/api/v1/kv/${KEY}`,
    `${cairn} get ${KEY}`,
    ...etcdExamples(nodes, administrator),
    `${cairn} cluster status`,
    ...(first.zone === undefined ? [] : [`${cairn} cluster leader-zone ${first.zone}`]),
    ...failureExample(nodes),
  ];
  // In another directory npx would not find Cairn.
  const where = cairn === 'cairn' ? 'another terminal' : 'another terminal, in the same directory';
  return `Try, in ${where}:\n${lines.map((line) => `  ${line}\n`).join('')}`;
}

/** Kills what the cluster can lose: a zone, or else a node. */
function failureExample(nodes: readonly PlaygroundNode[]): string[] {
  const zones = [...new Set(nodes.map(({ zone }) => zone))];
  if (zones.length >= 3) {
    const pids = nodes.filter(({ zone }) => zone === zones.at(-1)).map(({ pid }) => pid);
    return [`kill -9 ${pids.join(' ')}    # zone ${zones.at(-1)!} dies, the others continue`];
  }
  const last = nodes.at(-1)!;
  return nodes.length < 3 ? [] : [`kill -9 ${last.pid}    # ${last.id} dies, the others continue`];
}

export function consoleLogin(
  { management }: PlaygroundNode,
  cairn: string,
  { caFile, user, passwordFile }: Administrator,
): string {
  return `The console is ${management}. Log in as ${user} with the password ${passwordIn(passwordFile)}
Your browser warns until it trusts ${caFile}.
The token is valid for 12 hours. \`${cairn} auth login --user ${user}\` prints another one.
`;
}
