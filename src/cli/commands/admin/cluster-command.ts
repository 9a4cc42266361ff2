import { Option, type Command } from 'commander';
import { setTimeout as after } from 'node:timers/promises';
import { partitionsHave } from '../../../client/management/split-text.ts';
import type { ManagementOptions } from '../../connect/call-management.ts';
import { fetchOverview } from './cluster/fetch-status.ts';
import { defineAcceptCopies } from './cluster/accept-copies.ts';
import { defineLeaderZone } from './cluster/leader-zone.ts';
import { renderOverview, renderRaw } from './cluster/render.ts';
import { defineSplit } from './cluster/split.ts';
import { defineUpgrade } from './cluster/upgrade.ts';
import { addOutputOption, timeoutOption } from '../../connect/connection-options.ts';
import { messageOf, NotServingError } from '../../exit-code.ts';
import { LONGEST_TIMER_MS, positiveSeconds, wholeNumber } from '../../input/numbers.ts';
import { say, write, type Terminal } from '../../terminal/output.ts';
import { ownSequence } from '../../terminal/terminal-guard.ts';
import { addAccessOptions } from '../../connect/token-option.ts';

type Options = ManagementOptions & {
  readonly endpoints?: string;
  readonly partitions?: true;
  readonly json?: true;
  readonly watch?: true;
  readonly interval: number;
  readonly times?: number;
};

const CLEAR_SCREEN = '\u001b[H\u001b[2J';

export function defineCluster(cluster: Command, terminal: Terminal): void {
  const status = cluster
    .command('status')
    .description('show nodes, leaders, terms, and how far followers are behind')
    .addOption(
      new Option('--management <list>', 'management port of any node, as host:port')
        .env('CAIRN_MANAGEMENT')
        .default('127.0.0.1:8081'),
    )
    .option('--endpoints <list>', 'the same as --management')
    .option('--partitions', 'list all partitions (default: up to 5 that lag or have no leader)')
    .option('--json', 'the same as -o json')
    .option('--watch', 'refresh the status until Ctrl-C')
    .addOption(
      new Option(
        '--interval <duration>',
        'time between two refreshes of the status, such as 2 (seconds), 500ms or 1m; implies --watch',
      )
        .default(2)
        .argParser(positiveSeconds)
        .implies({ watch: true }),
    )
    .addOption(
      new Option('--times <count>', 'exit after showing the status this many times; implies --watch')
        .argParser(wholeNumber(1))
        .implies({ watch: true }),
    )
    .addOption(timeoutOption(5000))
    .addHelpText(
      'after',
      `
One address is enough: that node asks all others. Unreachable, damaged and slow nodes are named first.
VERSION is the release of a node, and CAN RUN the highest cluster version that it supports.
If nodes have zones, a second table shows the round-trip times between them. MAY FAIL says whether
the cluster would stay available if that zone went down.

The exit code is 6 when no node answers, or when a partition has no leader: a majority of its nodes
is down, or an election is running.

Examples:
  cairn cluster status
  cairn cluster status --url http://db1:8080 --partitions
  cairn cluster status --watch
  cairn cluster status --json | jq .withoutLeader`,
    )
    .action(runStatus.bind(null, terminal));
  addOutputOption(addAccessOptions(status), 'table');
  defineAcceptCopies(cluster, terminal);
  defineLeaderZone(cluster, terminal);
  defineSplit(cluster, terminal);
  defineUpgrade(cluster, terminal);
}

async function runStatus(terminal: Terminal, options: Options): Promise<void> {
  if (options.watch !== true) return await printOverview(terminal, options, '');
  const clear = terminal.stdout.isTTY === true ? ownSequence(terminal.stdout, CLEAR_SCREEN) : '';
  const times = options.times ?? Infinity;
  for (let i = 1; ; i++) {
    try {
      await printOverview(terminal, options, clear);
      if (i >= times) return;
    } catch (error) {
      if (!(error instanceof NotServingError) || i >= times) throw error;
      say(terminal, messageOf(error));
    }
    await after(Math.min(options.interval * 1000, LONGEST_TIMER_MS));
  }
}

/** Prints one overview; throws when a partition has no leader. */
async function printOverview(terminal: Terminal, options: Options, clear: string): Promise<void> {
  const overview = await fetchOverview({ ...options, management: options.endpoints ?? options.management });
  const { groups, withoutLeader } = overview;
  const output = options.json === true ? 'json' : options.output;
  if (output === 'json') await write(terminal, `${JSON.stringify(overview)}\n`);
  else if (output === 'raw') await write(terminal, renderRaw(overview));
  else await write(terminal, clear + renderOverview(overview, options.partitions === true, Date.now()));
  if (withoutLeader.length > 0) {
    throw new NotServingError(`${partitionsHave(withoutLeader.length, groups.length)} no leader`);
  }
}
