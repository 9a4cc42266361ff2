import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Totals } from '../../../sim/cluster/campaign.ts';
import { FEATURES, featuresOf, NO_FEATURES } from '../../../sim/cluster/features/features.ts';
import { Meetings } from '../../../sim/cluster/features/meetings.ts';
import { partitionCountOf } from '../../../sim/cluster/partition-counts.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { swarmOf } from '../../../sim/cluster/run.ts';
import { canSplit } from '../../../sim/cluster/splits/split-plan.ts';

/** Of 100 runs with feeds and ten calls each, which have reached nothing. */
function totalsWith(answered: number): Totals {
  const totals = new Totals();
  const run = { digest: '', swarm: swarmOf(1), plan: [], reached: new Reached(), virtualMs: 0, failure: null };
  const features = { ...NO_FEATURES, feeds: true };
  for (let seed = 1; seed <= 100; seed++) totals.add({ ...run, seed, features, operations: 10, answered });
  return totals;
}

test('seeds choose every set of features, and more than one in seventy has them all', () => {
  const meetings = new Meetings();
  for (let seed = 1; seed <= 50_000; seed++) meetings.add(featuresOf(seed));
  assert.match(meetings.table(), /^256 of the 256 sets/m);
  assert.ok(meetings.count(...FEATURES) > 50_000 / 70);
});

test('a third of the seeds have one partition, half have a few, and some have 64', () => {
  const counts = Array.from({ length: 1000 }, (_, seed) => partitionCountOf(seed));
  const [one, many] = [1, 64].map((wanted) => counts.filter((count) => count === wanted).length) as [number, number];
  assert.ok(one > 333 && many > 5 && one + many < 500, `${one} seeds have one partition, and ${many} have 64`);
});

test('a third of the seeds split, and their partition counts can be split', () => {
  const seeds = Array.from({ length: 1000 }, (_, seed) => seed).filter((seed) => featuresOf(seed).splits);
  assert.ok(seeds.length > 290 && seeds.length < 380, `${seeds.length} seeds split`);
  assert.ok(seeds.every((seed) => canSplit(partitionCountOf(seed, true))));
});

test('a campaign reports the unreached marks of its features, and does not fail for them', () => {
  const { unreached, shortfall } = totalsWith(10);
  assert.ok(unreached.includes('feeds replayed') && !unreached.includes('keys rotated'));
  assert.equal(shortfall, null);
});

test('a campaign fails if it answers hardly any call', () => {
  assert.equal(totalsWith(1).shortfall, 'only 100 of 1000 operations were answered');
});
