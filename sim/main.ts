import { parseArgs } from 'node:util';
import { MUTATIONS, plantMutations, type Mutation } from '../src/base/mutations.ts';
import { campaign, runSeed, Totals, type Seeds } from './cluster/campaign.ts';
import { FEATURES, type Features } from './cluster/features/features.ts';
import { describeFeatures } from './cluster/features/meetings.ts';
import { FAULTS_MS, type RunResult } from './cluster/run.ts';
import { shrink } from './cluster/shrink.ts';
import { FAULTS } from './cluster/swarm.ts';
import { mutationOf } from './mutation-option.ts';

const usage = (
  command: string,
): string => `${command} [--seeds N] [--first-seed K] [--minutes M] [--fault KIND] [--partitions N] [--FEATURE yes|no] [--mutation NAME] [--json] [--verbose]
${command} --replay SEED [--faults 3,7] [--until MS] [--partitions N] [--FEATURE yes|no] [--mutation NAME] [--json] [--verbose]
${command} --list-mutations
Runs whole clusters in this process: production code over a simulated clock, network, disk and
thread pool. A seed decides the cluster, the clients, the faults and the order of all events, so the
same seed is always the same run. Each run causes faults for ${FAULTS_MS / 1000} s of virtual time and heals everything.
It checks Raft's safety after every event, that all groups serve and all keys are writable 5 s after
the healing, that no acknowledged write is lost, and that each key's history is linearizable.
Each seed also chooses any set of eight features. A feature's flag turns it on or off in every run.
  --seeds N         number of seeds (100)
  --first-seed K    first seed (1)
  --fault KIND      only seeds whose runs may have this fault: node-change, power-loss, rewind, conversion, ...
  --partitions N    number of partitions, from 1 to ${MAX_PARTITIONS} (each seed chooses 1, a few or 64)
  --zones yes|no    zones that are 30 to 150 ms apart, and get lost
  --queries yes|no  indexes and queries
  --feeds yes|no    feeds to receivers that fail
  --encryption yes|no
                    encryption at rest, and changes of keys
  --backups yes|no  a backup to a target that fails
  --mirrors yes|no  a source with an edge or a standby, and promotions
  --etcd yes|no     the etcd keyspace, with its watches and leases
  --splits yes|no   splits of all partitions, with crashes at their steps
  --minutes M       stop after M minutes, and report what was done
  --replay SEED     run one seed and print its faults
  --seed SEED       the same as --replay; with --seeds the same as --first-seed
  --faults A,B      with --replay: only the faults with these numbers; --faults '' for none
  --until MS        with --replay: heal everything after MS virtual milliseconds
  --shrink SECONDS  how long to look for a smaller run that also fails (30; 0 for not at all)
  --mutation NAME   plant a bug; the run should fail
  --list-mutations  list the bugs that can be planted
  --json            print one JSON object instead of text
  --verbose         print a line for each seed
Examples:
  ${command} --seeds 20                    a quick check
  ${command} --seeds 2000 --minutes 3      as many seeds as fit into 3 minutes
  ${command} --mutation raft-vote-twice    must fail
  ${command} --replay 74 --verbose         run one seed again
Exit code 0: no promise was broken. 1: one was, or most calls got no answer. 2: wrong usage.`;

const CHOSEN_FAULTS: readonly string[] = [...FAULTS, 'rewind', 'conversion'];
const MAX_PARTITIONS = 64;
const DEFAULT_SEEDS = 100;
const DEFAULT_FIRST_SEED = 1;

interface Output {
  /** The command that started it, for the output: `cairn sim`, `npm run sim --`. */
  readonly command: string;
  out(text: string): void;
  err(text: string): void;
  readonly nowMs: () => number;
}

/** Returns the exit code. */
export async function main(parameters: readonly string[], output: Output): Promise<number> {
  let values;
  let mutation: Mutation | null;
  try {
    values = read(parameters);
    mutation = mutationOf(values.mutation, output.err);
  } catch (error) {
    output.err(`${(error as Error).message}\n\n${usage(output.command)}\n`);
    return 2;
  }
  if (values.help === true) {
    output.out(`${usage(output.command)}\n`);
    return 0;
  }
  if (values['list-mutations'] === true) {
    const width = Math.max(...Object.keys(MUTATIONS).map(({ length }) => length));
    for (const [name, what] of Object.entries(MUTATIONS)) output.out(`${name.padEnd(width)}  ${what}\n`);
    return 0;
  }
  if (mutation !== null) plantMutations([mutation]);
  try {
    const single = values.replay ?? (values.seeds === undefined ? values.seed : undefined);
    return single === undefined ? await runMany(values, output) : await replay(values, single, output);
  } finally {
    plantMutations([]);
  }
}

type Values = ReturnType<typeof read>;

function read(parameters: readonly string[]) {
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      seeds: { type: 'string' },
      'first-seed': { type: 'string' },
      seed: { type: 'string' },
      minutes: { type: 'string' },
      fault: { type: 'string' },
      partitions: { type: 'string' },
      zones: { type: 'string' },
      queries: { type: 'string' },
      feeds: { type: 'string' },
      encryption: { type: 'string' },
      backups: { type: 'string' },
      mirrors: { type: 'string' },
      etcd: { type: 'string' },
      splits: { type: 'string' },
      replay: { type: 'string' },
      faults: { type: 'string' },
      until: { type: 'string' },
      shrink: { type: 'string', default: '30' },
      mutation: { type: 'string' },
      'list-mutations': { type: 'boolean' },
      json: { type: 'boolean' },
      verbose: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  for (const name of ['seeds', 'first-seed', 'seed', 'minutes', 'replay', 'until', 'shrink'] as const) {
    const value = values[name];
    if (value !== undefined && !(Number(value) >= 0)) throw new Error(`--${name}: expected a number, found "${value}"`);
  }
  for (const name of FEATURES) {
    const value = values[name] ?? 'no';
    if (value !== 'yes' && value !== 'no') throw new Error(`--${name}: expected yes or no, found "${value}"`);
  }
  const { fault, partitions = '1' } = values;
  if (!/^[1-9]\d*$/.test(partitions) || Number(partitions) > MAX_PARTITIONS) {
    throw new Error(`--partitions: expected a whole number from 1 to ${MAX_PARTITIONS}, found "${partitions}"`);
  }
  if (fault !== undefined && !CHOSEN_FAULTS.includes(fault)) {
    throw new Error(`--fault: expected one of ${CHOSEN_FAULTS.join(', ')}; found "${fault}"`);
  }
  const imply = (name: 'zones' | 'mirrors', value: 'yes' | 'no'): void => {
    values[name] ??= value;
    if (values[name] !== value) throw new Error(`--fault ${fault} needs --${name} ${value}; leave out --${name}`);
  };
  if (fault !== undefined) imply('mirrors', fault === 'rewind' ? 'yes' : 'no');
  if (fault !== undefined && fault !== 'rewind') imply('zones', 'no');
  return values;
}

function featuresIn(values: Values): Partial<Features> {
  const given = FEATURES.filter((name) => values[name] !== undefined);
  return Object.fromEntries(given.map((name) => [name, values[name] === 'yes']));
}

function partitionsIn({ partitions }: Values): number | undefined {
  return partitions === undefined ? undefined : Number(partitions);
}

async function runMany(values: Values, output: Output): Promise<number> {
  const { out, err, nowMs } = output;
  const startedMs = nowMs();
  const endMs = values.minutes === undefined ? Infinity : startedMs + Number(values.minutes) * 60_000;
  const totals = new Totals();
  const seeds = {
    first: Number(values['first-seed'] ?? values.seed ?? DEFAULT_FIRST_SEED),
    count: Number(values.seeds ?? DEFAULT_SEEDS),
    fault: values.fault as Seeds['fault'],
    features: featuresIn(values),
    partitions: partitionsIn(values),
  };
  let saidMs = startedMs;
  const failed = await campaign(
    seeds,
    totals,
    () => nowMs() >= endMs,
    (result) => {
      if (values.verbose === true) err(`${seedLine(result)}\n`);
      else if (nowMs() - saidMs > 2000) {
        saidMs = nowMs();
        err(`${totals.seeds}/${seeds.count} seeds, ${perSecond(totals.seeds, nowMs() - startedMs)} a second\n`);
      }
    },
  );
  const { shortfall } = totals;
  if (values.json === true) {
    const failure = failed === null ? null : failureJson(failed, values, output.command);
    out(`${JSON.stringify({ ...totalsJson(totals, nowMs() - startedMs), failure, shortfall })}\n`);
    return failed === null && shortfall === null ? 0 : 1;
  }
  out(`${summary(totals, nowMs() - startedMs)}\n`);
  if (failed !== null) {
    const shrinkMs = Number(values.shrink) * 1000;
    await tellFailure(failed, values, shrinkMs, output);
    return 1;
  }
  if (shortfall === null) return 0;
  out(`these runs show too little: ${shortfall}\n`);
  return 1;
}

async function tellFailure(
  failed: RunResult,
  values: Values,
  shrinkMs: number,
  { command, out, err, nowMs }: Output,
): Promise<void> {
  out(`\nseed ${failed.seed} failed with ${failed.swarm.groups} partitions\n  ${describe(failed)}\n`);
  const replayed = replayCommand(failed.seed, values, command);
  if (shrinkMs === 0) {
    out(`\nagain: ${replayed}\n`);
    return;
  }
  err('looking for a smaller run that also fails\n');
  const until = nowMs() + shrinkMs;
  const { result, only, untilMs, runs } = await shrink(failed, () => nowMs() >= until);
  out(
    `\n${runs} smaller runs were tried; ${result.plan.length} of ${failed.plan.length} faults in ${untilMs} ms are enough:\n${planText(result)}`,
  );
  out(
    `  ${describe(result)}\n\nagain: ${replayed}\nsmaller: ${replayed} --faults '${[...only].join(',')}' --until ${untilMs}\n`,
  );
}

function replayCommand(seed: number, values: Values, command: string): string {
  const given = (['partitions', ...FEATURES, 'mutation'] as const).filter((name) => values[name] !== undefined);
  return [`${command} --replay ${seed}`, ...given.map((name) => `--${name} ${values[name]}`)].join(' ');
}

function failureJson({ seed, failure }: RunResult, values: Values, command: string): object {
  const replayed = replayCommand(seed, values, command);
  return { seed, name: failure?.name, message: failure?.message, replay: replayed };
}

function totalsJson(
  { seeds, operations, answered, virtualMs, reached, meetings, partitionCounts, unreached }: Totals,
  elapsedMs: number,
): object {
  return {
    seeds,
    elapsedSeconds: elapsedMs / 1000,
    simulatedHours: virtualMs / 3_600_000,
    operations,
    answered,
    reached: Object.fromEntries(reached.counts()),
    unreached,
    features: meetings.sets(),
    partitions: partitionCounts,
  };
}

async function replay(values: Values, seed: string, { command, out }: Output): Promise<number> {
  const faults = values.faults?.split(',').filter((text) => text !== '');
  const only = faults === undefined ? {} : { only: new Set(faults.map(Number)) };
  const result = await runSeed({
    seed: Number(seed),
    ...(values.until !== undefined && { untilMs: Number(values.until) }),
    features: featuresIn(values),
    partitions: partitionsIn(values),
    ...only,
  });
  const { swarm } = result;
  if (values.json === true) {
    const { digest, plan, operations, answered, virtualMs, failure } = result;
    const said = failure === null ? null : failureJson(result, values, command);
    const counts = { partitions: swarm.groups, faults: plan.length, operations, answered, virtualMs };
    out(`${JSON.stringify({ seed: result.seed, digest, nodes: swarm.nodes, ...counts, failure: said })}\n`);
    return failure === null ? 0 : 1;
  }
  out(
    `seed ${seed}: ${swarm.nodes} nodes, ${swarm.groups} partitions, ${result.plan.length} faults\n${planText(result)}`,
  );
  if (result.zones !== undefined) out(`${result.zones}\n`);
  if (result.mirrors !== undefined) out(`${result.mirrors}\n`);
  if (values.verbose === true) out(`${result.reached.table()}\n`);
  out(`${seedLine(result)}\n`);
  if (result.failure === null) return 0;
  out(`  ${describe(result)}\n${values.verbose === true ? `${result.failure.stack}\n` : ''}`);
  return 1;
}

function describe({ failure }: RunResult): string {
  return failure === null ? 'no promise was broken' : `${failure.name}: ${failure.message}`;
}

function planText({ plan }: RunResult): string {
  return plan
    .map(({ number, atMs, fault, durationMs }) => {
      return `  ${String(number).padStart(3)}  at ${atMs.toFixed(0).padStart(5)} ms for ${durationMs.toFixed(0).padStart(5)} ms  ${fault}\n`;
    })
    .join('');
}

function seedLine({
  seed,
  digest,
  features,
  swarm,
  operations,
  answered,
  plan,
  virtualMs,
  failure,
}: RunResult): string {
  const what = `${swarm.nodes} nodes, ${swarm.groups} partitions, ${plan.length} faults, ${answered}/${operations} calls answered`;
  return `seed ${seed}: ${digest}, ${describeFeatures(features)}, ${what}, ${(virtualMs / 1000).toFixed(1)} s${failure === null ? '' : ', BROKEN'}`;
}

function summary(
  { seeds, operations, answered, virtualMs, reached, meetings, partitionCounts, unreached }: Totals,
  elapsedMs: number,
): string {
  const hours = (virtualMs / 3_600_000).toFixed(2);
  const speed = `${(elapsedMs / 1000).toFixed(0)} s, ${perSecond(seeds, elapsedMs)} seeds a second`;
  const missed = unreached.length === 0 ? [] : [`never reached, which is no failure: ${unreached.join(', ')}`];
  const sums = `${seeds} seeds in ${speed}; ${hours} simulated hours, ${operations} operations, ${answered} answered`;
  const counts = Object.entries(partitionCounts).map(([partitions, count]) => `${count} with ${partitions}`);
  return [reached.table(), ...missed, meetings.table(), `seeds by partitions: ${counts.join(', ')}`, sums].join('\n\n');
}

function perSecond(count: number, elapsedMs: number): string {
  return (count / Math.max(0.001, elapsedMs / 1000)).toFixed(1);
}
