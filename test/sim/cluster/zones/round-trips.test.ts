import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import { CALLS, mean, TimedCluster, type Call } from './timed-cluster.ts';

afterEach(() => plantMutations([]));

/** The leader zone is a. A quorum needs b, and nothing may wait for c. */
const LINKS = { ab: 80, ac: 150, bc: 150 };
/** With the mean delay that the simulated network adds to each link. */
const ROUND_TRIP_MS = 82;
const LIMITS = { put: 1.2, namedPut: 1.2, get: 1.2, transaction: 2.5, scan: 2.5, keyedPut: 2.5 };
/** By then the durable bounds of all clocks have passed. */
const IDLE_MS = 3100;
/** The way from one response to the next request. */
const CLIENT_MS = 2;

const clusters = new Map<string, Promise<TimedCluster>>();

function clusterOf(zones: string): Promise<TimedCluster> {
  if (!clusters.has(zones)) clusters.set(zones, new TimedCluster({ zones, roundTripsMs: LINKS }).settle('a'));
  return clusters.get(zones)!;
}

async function roundTrips(staged: TimedCluster, call: Call, count: number, before?: Call | number): Promise<number[]> {
  return (await staged.timesMs('a', call, count, before)).map((ms) => ms / ROUND_TRIP_MS);
}

async function checkLimits(staged: TimedCluster, count: number, when: string): Promise<void> {
  for (const name of Object.keys(LIMITS) as (keyof typeof LIMITS)[]) {
    const taken = mean(await roundTrips(staged, CALLS[name], count, CLIENT_MS));
    assert.ok(taken <= LIMITS[name], `${when}, a ${name} takes ${taken.toFixed(2)} round trips`);
  }
}

for (const zones of ['abc', 'aabc']) {
  test(`in the leader zone of ${zones}, a PUT or GET takes one round trip, and a transaction or scan two`, async () => {
    const staged = await clusterOf(zones);
    await staged.scheduler.runFor(IDLE_MS);
    await checkLimits(staged, 1, 'on an idle cluster');
    await checkLimits(staged, 4, 'one after the other');
    staged.load('a', CALLS.put, 45);
    staged.load('a', CALLS.transaction, 110);
    await checkLimits(staged, 3, 'beside other clients');
    await staged.endLoad();
  });
}

/** Checks that `measure` finds one round trip, and more with the planted bug. */
async function takesOne(bug: Mutation, measure: (staged: TimedCluster) => Promise<number[]>): Promise<void> {
  const staged = await clusterOf('abc');
  await staged.scheduler.runFor(1000);
  const taken = await measure(staged);
  assert.ok(Math.max(...taken) <= LIMITS.get, `round trips: ${taken.join(', ')}`);
  plantMutations([bug]);
  assert.ok(Math.max(...(await measure(staged))) > LIMITS.get, 'the planted bug is found');
}

// The pause lets the scans begin at all times between two heartbeats.
test('a scan of an idle cluster takes one round trip, and does not wait for the far zone', () =>
  takesOne('latency-round-asks-far-voter', (staged) => roundTrips(staged, CALLS.scan, 9, 131)));

test('a GET of a key that a transaction has just written takes one round trip', () =>
  takesOne('latency-resolve-waits', (staged) => roundTrips(staged, CALLS.get, 2, CALLS.transaction)));

test('GETs return to the nearest zone after it has stalled', () =>
  takesOne('latency-pair-read-stays-far', async (staged) => {
    const { events } = staged.host('n2').machine;
    // After the first GET of each partition, pairs confirm them.
    await roundTrips(staged, CALLS.get, 4);
    events.pause();
    await roundTrips(staged, CALLS.get, 2);
    events.resume(false);
    return roundTrips(staged, CALLS.get, 1, 1100);
  }));
