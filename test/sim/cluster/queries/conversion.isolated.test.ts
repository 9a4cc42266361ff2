import { test } from 'node:test';
import { ClientHistory } from '../../../../sim/cluster/client-history.ts';
import { drawFaultPlan } from '../../../../sim/cluster/fault-plan.ts';
import { inflict } from '../../../../sim/cluster/faults.ts';
import { Converting, drawConversionKills } from '../../../../sim/cluster/queries/converting.ts';
import { drawQuerySetup, QueryWorkload } from '../../../../sim/cluster/queries/query-workload.ts';
import { Reached } from '../../../../sim/cluster/reached.ts';
import type { SplitPlan } from '../../../../sim/cluster/splits/split-plan.ts';
import { Splitting } from '../../../../sim/cluster/splits/splitting.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import type { Fault } from '../../../../sim/cluster/swarm.ts';
import { Prng } from '../../../../sim/prng.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 1);
/** Further seeds run only while a mark is missing. */
const SPARE_SEEDS = 10;
const FAULTS_MS = 3000;
const FAULTS = new Set<Fault>([
  'kill',
  'power-loss',
  'pause',
  'split',
  'one-way-cut',
  'break-connections',
  'clock-jump',
]);
/** The clients pause for longer than in an ordinary run, which saves CPU time. */
const SLOWNESS = 2;
const MARKS = [
  'kills during a conversion: building',
  'kills during a conversion: switched',
  'splits during a conversion',
  'repeated queries that name a converted index',
];

/** An ordinary run with a conversion and a split, but only with the clients of documents. */
async function runConversion(seed: number): Promise<Reached> {
  const prng = new Prng(seed);
  const limits = { ...ROOMY, historyWindowMs: 1500 };
  const shape = { nodes: 3, groups: 1, faults: FAULTS, faultEveryMs: 700, limits };
  const world = new StagedCluster(seed, shape, undefined, drawQuerySetup(prng));
  const { cluster, scheduler } = world;
  const queries = new QueryWorkload({ cluster, scheduler, prng: prng.fork() });
  const converting = new Converting({ cluster, scheduler, queries, prng: prng.fork() });
  const split = { number: 1, atMs: 0, fault: 'manual-split', durationMs: 0, dice: seed, partitions: 2 } as const;
  const plan: SplitPlan = { splits: [split], faults: [], maxPartitions: 2, dice: seed };
  const splitting = new Splitting({ cluster, scheduler, plan, slowness: 1, firstSplit: converting.timeToSplit });
  try {
    await world.start();
    queries.start(SLOWNESS);
    const history = new ClientHistory(() => scheduler.nowMs);
    await world.run(
      Promise.all([
        inflict(cluster, scheduler, drawFaultPlan(prng.fork(), shape, FAULTS_MS), cluster.reached, history),
        converting.inflict(drawConversionKills(prng, 1, FAULTS_MS), FAULTS_MS),
        splitting.inflict(FAULTS_MS),
      ]),
    );
    cluster.healAll();
    await converting.finishUpgrade();
    await splitting.finish();
    await converting.finish();
    await world.run(queries.stop());
    await world.run(queries.checks.checkAll());
    return cluster.reached;
  } finally {
    cluster.stopAll();
  }
}

test('Rules switch-after-successors and one-order-of-times: indexes are converted amid faults, kills and a split', async (t) => {
  const reached = new Reached(MARKS);
  for (let seed = 1; seed <= SEEDS + (reached.missing().length > 0 ? SPARE_SEEDS : 0); seed++) {
    t.diagnostic(`seed ${seed}`);
    reached.add(await runConversion(seed));
  }
  reached.assertAll();
});
