import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { drawFaultPlan } from '../../../sim/cluster/fault-plan.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { drawSplitPlan, SPLIT_FAILPOINTS, SPLIT_REQUESTS } from '../../../sim/cluster/splits/split-plan.ts';
import { CALLS, drawSwarm, FAULTS, TRANSACTION_CALLS, withTransactions } from '../../../sim/cluster/swarm.ts';

const SWARMS = Array.from({ length: 200 }, (_, seed) => drawSwarm(new Prng(seed)));

test('each seed leaves out about half of the faults, and every fault is in about half of the seeds', () => {
  const mean = SWARMS.reduce((sum, { faults }) => sum + faults.size, 0) / SWARMS.length;
  assert.ok(Math.abs(mean - FAULTS.length / 2) < 1, String(mean));
  for (const fault of FAULTS) {
    const share = SWARMS.filter(({ faults }) => faults.has(fault)).length / SWARMS.length;
    assert.ok(share > 0.35 && share < 0.65, `${fault}: ${share}`);
  }
});

test('every seed reads and writes, and every kind of call is left out by some', () => {
  for (const { workload } of SWARMS) {
    assert.ok(workload.calls.has('put') || workload.calls.has('batch'));
    assert.ok(workload.calls.has('get') || workload.calls.has('scan'));
  }
  for (const call of CALLS) {
    const count = SWARMS.filter(({ workload }) => workload.calls.has(call)).length;
    assert.ok(count > 20 && count < SWARMS.length, call);
  }
});

test('many seeds have transactions beside their other calls, and every kind is left out by some', () => {
  const shapes = SWARMS.map(({ workload }, seed) => withTransactions(workload, new Prng(seed)));
  for (const kind of TRANSACTION_CALLS) {
    const count = shapes.filter(({ calls }) => calls.has(kind)).length;
    assert.ok(count > 50 && count < 150, `${kind}: ${count}`);
  }
  shapes.forEach(({ calls }, seed) => {
    const others = [...calls].filter(([kind]) => !(TRANSACTION_CALLS as readonly string[]).includes(kind));
    assert.deepEqual(others, [...SWARMS[seed]!.workload.calls]);
  });
});

test("most seeds have the nodes' own transport, many have single messages", () => {
  const withFaults = SWARMS.filter(({ hasMessageFaults }) => hasMessageFaults).length / SWARMS.length;
  assert.ok(withFaults > 0.25 && withFaults < 0.55, String(withFaults));
});

test('a seed gives the same configuration and the same faults each time', () => {
  const draw = (): unknown => {
    const prng = new Prng(3);
    const swarm = drawSwarm(prng);
    return [swarm, drawFaultPlan(prng, swarm, 10_000)];
  };
  assert.deepEqual(draw(), draw());
});

test('planned faults are in order, of the chosen kinds, and end in time', () => {
  let planned = 0;
  for (const [seed, swarm] of SWARMS.entries()) {
    const plan = drawFaultPlan(new Prng(seed), swarm, 20_000);
    planned += plan.length;
    plan.forEach(({ atMs, durationMs, fault, number }, i) => {
      assert.ok(swarm.faults.has(fault));
      assert.ok(atMs >= (plan[i - 1]?.atMs ?? 0) && durationMs >= 0 && atMs + durationMs <= 20_000);
      assert.equal(number, i + 1);
    });
  }
  assert.ok(planned > SWARMS.length);
});

test('plans of splits have every kind of request, and faults at every step', () => {
  const plans = SWARMS.map(({ groups }, seed) => drawSplitPlan(new Prng(seed), groups, 1, 8000));
  const planned = new Set(plans.flatMap(({ splits, faults }) => [...splits, ...faults]).map(({ fault }) => fault));
  assert.deepEqual(planned, new Set([...SPLIT_REQUESTS, ...SPLIT_FAILPOINTS]));
  assert.deepEqual(new Set(plans.map(({ splits }) => splits.length)), new Set([1, 2]));
});

test('without kinds of faults none is planned', () => {
  assert.deepEqual(drawFaultPlan(new Prng(1), { ...SWARMS[0]!, faults: new Set() }, 1000), []);
});

test('a required counter at zero fails the run and is named', () => {
  const reached = new Reached(['elections', 'truncations']);
  reached.count('elections');
  reached.count('anything', 3);
  assert.deepEqual(reached.missing(), ['truncations']);
  assert.throws(() => reached.assertAll(), /never reached: truncations/);
  const other = new Reached();
  other.count('truncations', 2);
  reached.add(other);
  reached.assertAll();
  assert.equal(reached.table(), 'anything     3\nelections    1\ntruncations  2');
});
