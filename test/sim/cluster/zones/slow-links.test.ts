import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../../src/base/mutations.js';
import { CALLS, TimedCluster } from './timed-cluster.js';

afterEach(() => plantMutations([]));

const FAR = { zones: 'abc', roundTripsMs: { ab: 150, ac: 150, bc: 150 } };

test('at 150 ms no round of a scan fails while leaders in all zones take writes', async () => {
  const staged = await new TimedCluster(FAR).settle(null);
  const { timestamps } = staged.host('n1').running!.node;
  for (const zone of FAR.zones) staged.load(zone, CALLS.put, 100);
  await staged.timesMs('a', CALLS.scan, 8);
  assert.deepEqual([timestamps.rounds, timestamps.failedRounds], [8, 0]);
  plantMutations(['latency-fence-too-short']);
  await staged.timesMs('a', CALLS.scan, 1).catch(() => undefined);
  assert.ok(timestamps.failedRounds > 0, 'the planted bug is found');
  await staged.endLoad();
});

/** How many of the groups need more than one election after their leaders were lost together. */
async function splitVotes(): Promise<number> {
  const staged = await new TimedCluster(FAR, 1, 48).settle('a');
  const { groups } = staged.host('n2').running!.node.host;
  const terms = groups.map(({ raft }) => raft.term);
  staged.zones.lose('a', 'zone-power-loss');
  await staged.until('every partition has a new leader', () => staged.cluster.isWhole);
  return groups.filter(({ raft }, i) => raft.term > terms[i]! + 1).length;
}

test('rule rivals-give-way: at 150 ms one election replaces each leader of a lost zone', async () => {
  assert.equal(await splitVotes(), 0);
  plantMutations(['latency-rivals-both-stand']);
  assert.ok((await splitVotes()) > 0, 'the planted bug is found');
});
