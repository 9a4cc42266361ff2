import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Prng } from '../../sim/prng.ts';
import { mutationOf } from '../../sim/mutation-option.ts';
import { busyMain } from './busy/main.ts';
import { Campaign } from './campaign.ts';
import { degradedMain } from './degraded/main.ts';
import { measureFailovers } from './failovers.ts';
import { FAULTS, FAULT_NAMES, type FaultName, type World } from './faults.ts';
import { Growth, GROWING_NODES } from './growth.ts';
import { Load } from './load.ts';
import { oneDownMain } from './one-down/main.ts';
import { partitionCountOf } from './partition-count.ts';
import { PartitionProbes } from './partition-probes.ts';
import { brokenReport, withSeconds, type Say } from './reporting.ts';
import { endWithStarter, isInside, runInside, sandboxObstacle } from './sandbox.ts';
import { standbyMain } from './standby/main.ts';
import { spread } from './system.ts';
import { ChaosViolation } from './violation.ts';
import { buildGrowing, buildWorld } from './world.ts';
import { zonesMain } from './zones/main.ts';

const USAGE = `npm run chaos -- [--minutes M | --seconds S] [--seed K] [--faults kill,stop,...] [--nodes 3] [--partitions N] [--clients 8] [--relay] [--keep]
npm run chaos -- --failovers 50
npm run chaos -- --grow
npm run chaos -- --busy
npm run chaos -- --degraded
npm run chaos -- --one-down
npm run chaos -- --zones
npm run chaos -- --standby

Runs real nodes, one process each, and causes faults, while clients of both protocols read and write
the same keys through all nodes. The simulator's checkers check every answer: each key's history is
linearizable, and at the end every answered write is there through each node. Transactions move money
between accounts, whose sum must stay the same. A majority that can talk must take writes to all
partitions, the cluster must recover after each fault, and no node may end by itself.

  --minutes M, --seconds S  how long to cause faults (1 minute)
  --seed K        decides the faults, the nodes that they hit, their durations and the clients' calls (1).
                  The machine decides the order of events, so a seed that failed may pass the next time
  --faults A,B    only these faults (all that the machine can cause)
  --nodes N       number of nodes, 3 or 5 (3)
  --partitions N  number of partitions, up to 64 (the seeds 1, 2 and 3 choose 1, 4 and 64, and so on in turn)
  --clients N     number of clients that call at the same time (8)
  --relay         use no namespaces: a relay process causes the network faults
  --keep          keep the directory with data and logs even if nothing was broken
  --mutation NAME  plant a bug in the nodes (npm run sim -- --list-mutations); the run should fail
  --failovers N   instead: kill a leading node N times, and measure how long its partitions take no writes
  --grow          instead: grow from one node to nine and shrink to seven, while nodes are killed and paused.
                  Without --partitions, the cluster splits twice by itself, with a kill during each split
  --busy          instead: load each data route through 1,000 connections; --busy --help has its options
  --degraded      instead: slow down one node, and flip bits on all nodes; --degraded --help has its options
  --one-down      instead: clients must go on while one node is down or cut off; --one-down --help has its options
  --zones         instead: lose whole zones that are 30 to 150 ms apart; --zones --help has its options
  --standby       instead: switch between a source and its standby cluster; --standby --help has its options

Faults:
${Object.entries(FAULTS)
  .map(([name, { what }]) => `  ${name.padEnd(12)}  ${what}`)
  .join('\n')}

Exit code 0: no promise was broken. 1: one was, or too few calls were answered to tell. 2: wrong usage.`;

const PROGRESS_MS = 5000;
const FIRST_LIMIT_MS = 60_000;
/** More than a memtable of the nodes holds. */
const FIRST_BULK_BYTES = 3 << 20;
/** Enough that replicas take a moment to move. */
const GROWING_BULK_BYTES = 12 << 20;
const LONGEST_MS = { short: 2500, long: 8000 };
const SHORT_RUN_MS = 60_000;
/** With a smaller share of answered calls a run shows too little. */
const ANSWERED_SHARE = 0.3;
/** So does a run with a larger share of histories whose check takes too long. */
const UNDECIDED_SHARE = 0.05;
/** Attempts for each key at the end, 100 ms apart. */
const READ_ATTEMPTS = 100;
const NEEDS_SMALL_DISK: FaultName = 'disk-full';

/** Returns the exit code. */
export async function main(parameters: readonly string[], out: Say): Promise<number> {
  if (parameters.includes('--busy')) return busyMain(parameters, out);
  if (parameters.includes('--degraded')) return degradedMain(parameters, out);
  if (parameters.includes('--one-down')) return oneDownMain(parameters, out);
  if (parameters.includes('--zones')) return zonesMain(parameters, out);
  if (parameters.includes('--standby')) return standbyMain(parameters, out);
  let options;
  try {
    options = read(parameters);
  } catch (error) {
    out(`${(error as Error).message}\n\n${USAGE}\n`);
    return 2;
  }
  if (options === null) {
    out(`${USAGE}\n`);
    return 0;
  }
  if (options.grow) return runGrowth(options, out);
  if (isInside()) endWithStarter();
  else if (!options.relay) {
    const obstacle = sandboxObstacle();
    if (obstacle === null) return runInside(parameters);
    out(
      `chaos: no namespaces on this machine (${obstacle}): a relay process causes network faults, and no disk gets full\n`,
    );
  }
  return runWorld(options, out);
}

interface Options {
  readonly durationMs: number;
  readonly seed: number;
  readonly faults: readonly FaultName[];
  readonly nodes: number;
  readonly partitions: number;
  readonly clients: number;
  readonly mutation: string | null;
  readonly relay: boolean;
  readonly keep: boolean;
  readonly failovers: number;
  readonly grow: boolean;
}

/** Null when help is asked for. */
function read(parameters: readonly string[]): Options | null {
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      minutes: { type: 'string' },
      seconds: { type: 'string' },
      seed: { type: 'string', default: '1' },
      faults: { type: 'string' },
      nodes: { type: 'string', default: '3' },
      partitions: { type: 'string' },
      clients: { type: 'string', default: '8' },
      failovers: { type: 'string', default: '0' },
      mutation: { type: 'string' },
      relay: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
      grow: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help === true) return null;
  const number = (name: 'minutes' | 'seconds' | 'seed' | 'nodes' | 'clients' | 'failovers'): number => {
    const value = Number(values[name] ?? 0);
    if (value >= 0) return value;
    throw new Error(`--${name}: expected a number, found "${values[name]}"`);
  };
  const faults = values.faults?.split(',') ?? FAULT_NAMES;
  const strange = faults.find((name) => !FAULT_NAMES.includes(name as FaultName));
  if (strange !== undefined)
    throw new Error(`--faults: expected some of ${FAULT_NAMES.join(', ')}, found "${strange}"`);
  if (![3, 5].includes(number('nodes'))) throw new Error(`--nodes: expected 3 or 5, found "${values.nodes}"`);
  const mutation = mutationOf(values.mutation, (text) => process.stderr.write(text));
  const durationMs = number('minutes') * 60_000 + number('seconds') * 1000;
  return {
    durationMs: durationMs === 0 ? 60_000 : durationMs,
    seed: number('seed'),
    faults: faults as FaultName[],
    nodes: number('nodes'),
    partitions:
      values.grow && values.partitions === undefined ? 0 : partitionCountOf(values.partitions, number('seed')),
    clients: number('clients'),
    mutation,
    relay: values.relay,
    keep: values.keep,
    failovers: number('failovers'),
    grow: values.grow,
  };
}

async function runWorld(options: Options, out: Say): Promise<number> {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-chaos-'));
  const say = withSeconds(out);
  const prng = new Prng(options.seed);
  const { nodes, partitions, clients } = options;
  const hasSmallDisk = options.failovers === 0 && options.faults.includes(NEEDS_SMALL_DISK);
  const world = await buildWorld({ directory, nodes, partitions, clients, prng: prng.fork(), hasSmallDisk });
  world.cluster.mutation = options.mutation;
  let code = 1;
  try {
    out(
      `chaos: seed ${options.seed}, ${nodes} nodes with ${partitions} partitions in ${directory}\nchaos: ${world.links.description}\n`,
    );
    const { crashed } = world.cluster;
    await Promise.race([world.cluster.startAll(), crashed]);
    const probes = new PartitionProbes(world.cluster);
    const ready = await Promise.race([
      probes.allWritten(world.cluster.names, performance.now(), FIRST_LIMIT_MS),
      crashed,
    ]);
    say(`all nodes run; all partitions written after ${Math.round(ready)} ms`);
    if (options.failovers > 0) {
      out(`${await Promise.race([measureFailovers(world.cluster, probes, options.failovers, say), crashed])}\n`);
      code = 0;
    } else {
      code = await runCampaign(options, world, probes, prng, crashed, { out, say });
    }
  } catch (error) {
    out(
      brokenReport(
        error,
        directory,
        `--seed ${options.seed} --partitions ${partitions} --faults ${options.faults.join(',')}`,
      ),
    );
  }
  await world.cluster.killAll();
  if (code === 0 && !options.keep) await remove(directory, world);
  else keepSmallDisk(directory, world);
  return code;
}

async function runCampaign(
  { durationMs, faults }: Options,
  world: World,
  probes: PartitionProbes,
  prng: Prng,
  crashed: Promise<never>,
  { out, say }: { readonly out: Say; readonly say: Say },
): Promise<number> {
  const { load, cluster } = world;
  const possible = faults.filter((name) => name !== NEEDS_SMALL_DISK || world.smallDisk !== null);
  if (possible.length < faults.length)
    out(`chaos: left out: ${NEEDS_SMALL_DISK}, as there is no tmpfs without namespaces\n`);
  await load.writeBulk(FIRST_BULK_BYTES);
  await Promise.all(cluster.names.map((name) => cluster.compact(name)));
  await load.findScans();
  await load.bank.open();
  out(
    `chaos: scans are ${load.hasScans ? 'asked for too' : 'not answered by this version of a cluster, and left out'}\n`,
  );

  const loaded = load.run();
  const failed = Promise.race([crashed, loaded.then(() => new Promise<never>(() => undefined))]);
  failed.catch(() => undefined);
  const longestMs = durationMs > SHORT_RUN_MS ? LONGEST_MS.long : LONGEST_MS.short;
  const campaign = new Campaign({ world, probes, prng: prng.fork(), faults: possible, longestMs, say, failed });
  const startedMs = performance.now();
  const rate = (sinceMs: number, count: number): string => (count / ((performance.now() - sinceMs) / 1000)).toFixed(0);
  const { tally } = load;
  let last = { ms: startedMs, calls: 0 };
  const progress = setInterval(() => {
    const { ok, unknown, failed: refused, all } = tally;
    say(
      `${campaign.count} faults; ${rate(last.ms, all - last.calls)} calls/s; ${ok} ok, ${unknown} unknown, ${refused} failed; ${load.checked} generations checked`,
    );
    last = { ms: performance.now(), calls: all };
  }, PROGRESS_MS);
  try {
    await campaign.run(startedMs + durationMs);
    load.stop();
    await Promise.race([loaded, crashed]);
    await Promise.race([readAllAgain(world, say), crashed]);
  } finally {
    clearInterval(progress);
  }
  out(`${summary(campaign, load, Number(rate(startedMs, tally.all)))}\n`);
  const isDecided = load.undecided <= load.checked * UNDECIDED_SHARE;
  if (campaign.count > 0 && tally.ok >= tally.all * ANSWERED_SHARE && isDecided) return 0;
  const answered = `${tally.ok} of ${tally.all} calls answered, ${load.undecided} generations undecided`;
  out(`this run shows too little: ${campaign.count} faults, ${answered}\n`);
  return 1;
}

/** Reads all keys again through each node. Throws if something is missing. */
async function readAllAgain({ cluster, load }: Pick<World, 'cluster' | 'load'>, say: Say): Promise<void> {
  for (const name of cluster.names) {
    const { told, untold } = await load.readAgain(name, READ_ATTEMPTS);
    if (untold > 0)
      throw new ChaosViolation(`Rule recovery-within-5-s: ${untold} keys can't be read through ${name} at the end`);
    say(
      `${told} keys of ${load.checked + load.undecided} generations and of the bulk read through ${name}: all as they were acknowledged`,
    );
    await load.bank.readThrough(name);
  }
}

/** Uses this host's own network, as there are no network faults here. */
async function runGrowth({ seed, partitions, clients, mutation, keep }: Options, out: Say): Promise<number> {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-grow-'));
  const say = withSeconds(out);
  const prng = new Prng(seed);
  const cluster = await buildGrowing(directory, GROWING_NODES, partitions);
  cluster.mutation = mutation;
  const load = new Load(cluster, prng.fork(), clients);
  out(`chaos: seed ${seed}, nodes with ${partitions || 'the default number of'} partitions in ${directory}\n`);
  try {
    const { crashed } = cluster;
    await cluster.startAll();
    await load.writeBulk(GROWING_BULK_BYTES);
    await load.findScans();
    await load.bank.open();
    const loaded = load.run();
    const failed = loaded.then(() => new Promise<never>(() => undefined));
    failed.catch(() => undefined);
    const growth = new Growth({ cluster, tally: load.tally, bank: load.bank, prng: prng.fork(), say });
    const moved = await Promise.race([growth.run(), crashed, failed]);
    load.stop();
    await Promise.race([loaded, crashed]);
    await Promise.race([readAllAgain({ cluster, load }, say), crashed]);
    const { checked, undecided, operations, tally } = load;
    out(`\n${moved}\n${operations} calls in ${checked} generations checked, ${undecided} undecided\n`);
    out(`${load.bank.summary}\n`);
    out(`${tally.ok} ok, ${tally.unknown} unknown, ${tally.failed} failed for sure; nothing was broken\n`);
    await cluster.killAll();
    if (!keep) rmSync(directory, { recursive: true, force: true });
    return undecided <= checked * UNDECIDED_SHARE ? 0 : 1;
  } catch (error) {
    out(
      brokenReport(error, directory, `--grow --seed ${seed}${partitions === 0 ? '' : ` --partitions ${partitions}`}`),
    );
    await cluster.killAll();
    return 1;
  }
}

function summary(campaign: Campaign, load: World['load'], rate: number): string {
  const { tally, checked, undecided, operations, bank } = load;
  const rows = (times: ReadonlyMap<FaultName, readonly number[]>): string[] =>
    [...times].map(([name, values]) => `  ${name.padEnd(12)} ${spread(values)}`);
  return [
    `\n${campaign.count} faults; ${operations} calls in ${checked} generations checked, ${undecided} undecided; ${rate} calls/s`,
    `${tally.ok} ok, ${tally.unknown} unknown, ${tally.failed} failed for sure`,
    bank.summary,
    `time until writes to all partitions through a majority that can talk were acknowledged:`,
    ...rows(campaign.serving),
    `time from the end of a fault (starts included) until the same through all nodes:`,
    ...rows(campaign.healed),
    `time from then on until each account was written: ${spread(campaign.unlocked)}`,
    `nothing was broken`,
  ].join('\n');
}

async function remove(directory: string, { smallDisk }: World): Promise<void> {
  await smallDisk?.unmount();
  rmSync(directory, { recursive: true, force: true });
}

/** Copies the small disk, as its contents would end with the sandbox. */
function keepSmallDisk(directory: string, { smallDisk, cluster }: World): void {
  if (smallDisk === null) return;
  smallDisk.release();
  cpSync(cluster.dataDirectory(smallDisk.node), join(directory, `${smallDisk.node}-copy`), { recursive: true });
}
