import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { inspect, parseArgs } from 'node:util';
import { isOnPage, isPageRow } from './page/contents.ts';
import { publish } from './page/publish.ts';
import { chart } from './runner/chart.ts';
import { root, stopAll } from './runner/child.ts';
import { figureText, json, table, type RowResult } from './runner/report.ts';
import { Unavailable, type Figure, type Row } from './runner/row.ts';
import { againstCommit } from './server/against-commit.ts';
import { growingCluster } from './server/growing-cluster/growing-cluster.ts';
import { fewerPartitions } from './server/partitions.ts';
import { rows } from './server/rows.ts';
import { targetsText } from './server/targets/report.ts';

const DATA_FOLDER = path.join(process.env.CAIRN_BENCH_DIR ?? path.join(root, '.build/bench'), `run-${process.pid}`);
const [PARTITION_GB, QUICK_PARTITION_GB] = [8, 0.3];
const USAGE = `npm run bench [-- OPTION...]

  --targets         one node against the targets of 10,000 writes and 50,000 reads a second; needs
                    only Node.js, and takes about two minutes
  --only NAME       only rows whose name contains NAME; separate several by commas
  --against COMMIT  run that commit and today's build at the same time, and compare their CPU time
                    for a GET, a range, a PUT and a batch; other rows run only with --only.
                    With --only partitions, that commit is the side with 64 partitions. With
                    --only growing-cluster, three nodes of that commit are a second baseline
  --partitions N    start all nodes with N partitions. By default the nodes choose, but --against and the
                    rows of transactions and moves use 64. The row "partitions" compares N (1) with 64
  --figures NAMES   rows skip figures whose names contain none of these words, where this saves time.
                    For growing-cluster: a load (client-get), a size (9-nodes, control) or both (http-put-6).
                    For queries beside MongoDB: client or http, a load (events) or both (http-events)
  --page            only the tables of docs/benchmarks.md, without the rows capacity, growing-cluster,
                    lasting-load and node-http-get
  --publish FILES   run nothing; write the tables of docs/benchmarks.md and the README's figures and
                    chart from files of --json, separated by commas
  --long            also long rows, which otherwise run only when --only names them
  --partition-gb N  GB of the partition in the row join-partition (8; with --quick 0.3)
  --keys N          keys of the rows large-* (3000000), capacity (10000000) and etcd-kubernetes-* (10000),
                    and of each load of the queries beside MongoDB
  --seconds N       length of a round (3; with --targets 2); ten times as long in the row large-latency
  --rounds N        number of rounds (3)
  --json FILE       write every round of every figure as JSON, after each row
  --chart FILE      draw the comparisons with etcd and MongoDB as SVG
  --list            print the names of the rows
  --quick           one short round with little data, to check that everything runs; ignore its figures

The data is in .build/bench, or in CAIRN_BENCH_DIR to measure another disk.`;

interface Options {
  readonly only: readonly string[];
  /** A full hash. */
  readonly against: string | undefined;
  readonly partitions: number | undefined;
  readonly figures: readonly string[] | undefined;
  readonly json: string | undefined;
  readonly chart: string | undefined;
  readonly publish: readonly string[];
  readonly targets: boolean;
  readonly page: boolean;
  readonly list: boolean;
  readonly long: boolean;
  readonly quick: boolean;
  readonly partitionGigabytes: number;
  readonly keys: number | undefined;
  readonly seconds: number;
  readonly rounds: number;
}

function options(): Options {
  try {
    const { values } = parseArgs({
      options: {
        only: { type: 'string' },
        against: { type: 'string' },
        partitions: { type: 'string' },
        figures: { type: 'string' },
        json: { type: 'string' },
        chart: { type: 'string' },
        publish: { type: 'string' },
        targets: { type: 'boolean', default: false },
        page: { type: 'boolean', default: false },
        list: { type: 'boolean', default: false },
        long: { type: 'boolean', default: false },
        'partition-gb': { type: 'string' },
        keys: { type: 'string' },
        seconds: { type: 'string' },
        rounds: { type: 'string' },
        // Scripts for 0.6.0 may pass this flag.
        'fill-gb': { type: 'string' },
        quick: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    });
    if (values.help) {
      process.stdout.write(`${USAGE}\n`);
      process.exit(0);
    }
    if (
      values.targets &&
      (values.page || values.long || (values.only ?? values.against ?? values.publish) !== undefined)
    ) {
      throw new Error('--targets runs alone: omit --only, --against, --page, --long and --publish');
    }
    if (values['fill-gb'] !== undefined) say('--fill-gb has no effect; the row capacity measures write amplification');
    for (const file of [values.json, values.chart]) {
      if (file !== undefined) fs.accessSync(path.dirname(file), fs.constants.W_OK);
    }
    const against = values.against === undefined ? undefined : hashOf(values.against);
    return {
      ...values,
      against,
      partitions: integerOf('--partitions', values.partitions, 1, 256),
      figures: values.figures?.split(','),
      json: values.json,
      chart: values.chart,
      publish: values.publish?.split(',') ?? [],
      only: values.only?.split(',') ?? [],
      partitionGigabytes:
        sizeOf('--partition-gb', values['partition-gb']) ?? (values.quick ? QUICK_PARTITION_GB : PARTITION_GB),
      keys: integerOf('--keys', values.keys, 1000, 1e9),
      seconds: integerOf('--seconds', values.seconds, 1, 30) ?? defaultSeconds(values),
      rounds: integerOf('--rounds', values.rounds, 1, 15) ?? (values.quick ? 1 : 3),
    };
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n\n${USAGE}\n`);
    process.exit(2);
  }
}

function defaultSeconds({ quick, targets }: Pick<Options, 'quick' | 'targets'>): number {
  if (quick) return 1;
  return targets ? 2 : 3;
}

function sizeOf(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (Number(text) > 0) return Number(text);
  throw new Error(`${flag}: expected a number above 0, found "${text}"`);
}

function integerOf(flag: string, text: string | undefined, min: number, max: number): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new Error(`${flag}: expected an integer from ${min} to ${max}, found "${text}"`);
}

function hashOf(commit: string): string {
  const args = ['rev-parse', '--verify', '--quiet', '--end-of-options', `${commit}^{commit}`];
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' });
  if (status !== 0) throw new Error(`--against: expected a commit of this clone, found "${commit}"`);
  return stdout.trim();
}

function say(text: string): void {
  process.stderr.write(`  ${text}\n`);
}

/** Calls `save` with the result so far whenever the row reports a figure, and at its end. */
async function runRow(row: Row, chosen: Options, save: (result: RowResult) => void): Promise<void> {
  const { quick, rounds, seconds, partitionGigabytes, keys, partitions, against } = chosen;
  const folder = path.join(DATA_FOLDER, row.group ?? row.name);
  fs.mkdirSync(folder, { recursive: true });
  const figures: Figure[] = [];
  const result: RowResult = { name: row.name, figures, skipped: null, failed: null };
  const report = (figure: Figure): void => {
    figures.push(figure);
    say(figureText(figure));
    save(result);
  };
  const wants = (figure: string): boolean =>
    (!chosen.page || isOnPage(figure)) && (chosen.figures?.some((word) => figure.includes(word)) ?? true);
  process.stderr.write(`${row.name}: ${row.title}\n`);
  const start = performance.now();
  try {
    const sizes = { quick, rounds, seconds, partitionGigabytes, keys, partitions };
    const bench = { ...sizes, against, folder, wants, report, say };
    for (const figure of await row.run(bench)) report(figure);
    save(result);
  } catch (error) {
    if (error instanceof Unavailable) return save({ ...result, skipped: error.message });
    process.stderr.write(`${inspect(error)}\n`);
    save({ ...result, failed: error instanceof Error ? error.message : String(error) });
  } finally {
    say(`took ${Math.round((performance.now() - start) / 1000)} s`);
  }
}

function isChosen(row: Row, { targets, only, page, against, long }: Options): boolean {
  if (targets) return row.name === 'targets';
  if (only.length > 0) return only.some((word) => row.name.includes(word) || row.aliases?.includes(word) === true);
  if (page) return isPageRow(row);
  return against === undefined && (long || row.isLong !== true);
}

function deleteData(): void {
  fs.rmSync(DATA_FOLDER, { recursive: true, force: true, maxRetries: 5 });
}

const chosenOptions = options();
const { only, against, chart: chartFile, list } = chosenOptions;
if (chosenOptions.publish.length > 0) {
  try {
    for (const warning of publish(chosenOptions.publish)) say(warning);
    process.exit(0);
  } catch (error) {
    process.stderr.write(`--publish: ${(error as Error).message}\n`);
    process.exit(2);
  }
}
const chosen = rows.filter((row) => isChosen(row, chosenOptions));
if (list) {
  for (const { name, title, isLong } of rows)
    process.stdout.write(`${name.padEnd(24)} ${title}${isLong === true ? ' (long)' : ''}\n`);
  process.exit(0);
}
if (only.length > 0 && chosen.length === 0) {
  process.stderr.write(`no row matches ${only.join(', ')}; --list prints the names\n`);
  process.exit(2);
}
if (against !== undefined && !chosen.some((row) => row === fewerPartitions || row === growingCluster))
  chosen.push(againstCommit(against));
// Every node inherits the variable, whichever row starts the node.
if (chosenOptions.partitions !== undefined) process.env['CAIRN_PARTITIONS'] = String(chosenOptions.partitions);
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  // npm forwards Ctrl-C, so the signal arrives twice. The handler stays, or the second signal would end the cleanup.
  process.on(signal, () => {
    // The processes are killed at once. Waiting for their end would let the row start new processes.
    void stopAll();
    deleteData();
    process.exit(130);
  });
}
const results: RowResult[] = [];
for (const [index, row] of chosen.entries()) {
  await runRow(row, chosenOptions, (result) => {
    results[index] = result;
    if (chosenOptions.json !== undefined) fs.writeFileSync(chosenOptions.json, json(results, chosenOptions));
  });
  if (row.group !== undefined && row.group === chosen[index + 1]?.group) continue;
  await stopAll();
  deleteData();
}
const measured = results.flatMap((result) => result.figures);
const summary = chosenOptions.targets ? targetsText((name) => measured.find((figure) => figure.name === name)) : null;
process.stdout.write(`${summary ?? table(results)}\n`);
if (chartFile !== undefined) {
  const image = chart(measured);
  if (image === null) say(`${chartFile} is not written, as no row of the chart has run`);
  else fs.writeFileSync(chartFile, image);
}
// A figure below its bar is no error: it depends on the machine. A row that could not run is one.
process.exit(results.some(({ failed }) => failed !== null) ? 1 : 0);
