import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { TraceHash } from '../../../sim/ports/trace-hash.ts';
import { checkHistory, HistoryViolation } from '../../../sim/cluster/check-history.ts';
import { ClientHistory } from '../../../sim/cluster/client-history.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { drawSwarm, withTransactions } from '../../../sim/cluster/swarm.ts';
import { TOY_BUGS, ToyCluster, type ToyBug } from './toy-cluster.ts';
import { Workload } from '../../../sim/cluster/workload.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 30);
const CALLS_PER_RUN = 300;

/** What any run of the workload should meet sooner or later. */
const REQUIRED = [
  'get found',
  'get absent',
  'stale get found',
  'stale get absent',
  'put written',
  'put conflict',
  'put unknown',
  'put failed',
  'delete deleted',
  'delete nothing',
  'delete conflict',
  'puts with a ttl',
  'batches',
  'scans',
  'scans of the past',
  'transaction committed',
  'transaction refused',
  'transaction unknown',
  'transaction failed',
  'read-only transaction committed',
  'read-only transaction refused',
];

interface Run {
  readonly history: ClientHistory;
  readonly reached: Reached;
  readonly digest: string;
  readonly violation: HistoryViolation | null;
}

async function run(seed: number, bug: ToyBug | null): Promise<Run> {
  const prng = new Prng(seed);
  const { workload, groups } = drawSwarm(prng);
  const shape = withTransactions(workload, new Prng(2 ** 40 + seed));
  const scheduler = new Scheduler(prng);
  const history = new ClientHistory(() => scheduler.nowMs);
  const reached = new Reached(REQUIRED);
  const unknownShare = prng.pick([0, 0.02, 0.1]);
  const cluster = new ToyCluster({ scheduler, prng: prng.fork(), partitions: groups, unknownShare, bug });
  const calls = new Workload({
    prng: prng.fork(),
    shape,
    history,
    reached,
    sleep: (ms) => scheduler.sleep(ms),
    nowMs: () => scheduler.nowMs,
  });
  const clients = Array.from({ length: shape.clients }, (_, number) =>
    calls.run(number, cluster.client(), Math.ceil(CALLS_PER_RUN / shape.clients)),
  );
  await scheduler.run(Promise.all(clients));
  await scheduler.runFor(5000);
  const final = await scheduler.run(calls.readAll(cluster.client(), 20));
  assert.ok(final !== undefined, `seed ${seed}: not all keys could be read`);
  const trace = new TraceHash();
  for (const operation of history.operations) trace.event(JSON.stringify(operation));
  for (const several of [...history.scans, ...history.transactions]) trace.event(JSON.stringify(several));
  let violation: HistoryViolation | null = null;
  try {
    checkHistory(history, final);
  } catch (error) {
    if (!(error instanceof HistoryViolation)) throw error;
    violation = error;
  }
  return { history, reached, digest: trace.digest, violation };
}

test('a workload on a correct cluster passes all checks, and meets all that it should', async () => {
  const reached = new Reached(REQUIRED);
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { violation, history, reached: own } = await run(seed, null);
    assert.equal(violation?.message, undefined, `seed ${seed}`);
    assert.ok(history.answered > CALLS_PER_RUN / 2, `seed ${seed}: ${history.answered} answers`);
    reached.add(own);
  }
  reached.assertAll();
});

for (const bug of TOY_BUGS) {
  test(`a workload finds a cluster with this bug: ${bug}`, async () => {
    let seed = 1;
    while (seed <= 40 && (await run(seed, bug)).violation === null) seed++;
    assert.ok(seed <= 40, 'found within 40 seeds');
  });
}

test('a seed gives the same history each time', async () => {
  for (let seed = 1; seed <= 3; seed++) {
    const [first, second] = [await run(seed, null), await run(seed, null)];
    assert.equal(first.digest, second.digest);
  }
  assert.notEqual((await run(1, null)).digest, (await run(2, null)).digest);
});

test('every put of a history has a value of its own', async () => {
  let puts = 0;
  for (let seed = 1; seed <= 4; seed++) {
    const { history } = await run(seed, null);
    const values = history.operations.flatMap(({ call }) => (call.kind === 'put' ? [call.value] : []));
    assert.equal(new Set(values).size, values.length);
    puts += values.length;
  }
  assert.ok(puts > 10);
});

test('an operation that is still open at the end counts as unknown', () => {
  const history = new ClientHistory(() => 5);
  history.begin(1, 'k', { kind: 'put', value: 'v', condition: null });
  const [operation] = history.operations;
  assert.equal(operation?.outcome.kind, 'unknown');
  assert.equal(operation.returned, Infinity);
});

test('a call that begins after an answer is later, also at the same time of the clock', () => {
  const history = new ClientHistory(() => 5);
  const first = history.begin(1, 'k', { kind: 'get' });
  history.finish(first, { kind: 'absent' });
  const second = history.begin(2, 'k', { kind: 'get' });
  assert.ok(second.invoked > history.operations[0]!.returned);
});
