import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { newCounters } from '../../../src/replication/peers/stats.ts';
import {
  observeBackup,
  observeGroups,
  observeReadTimestamps,
  observeMoves,
  observePeers,
  observeTransactions,
  observeWatches,
} from '../../../src/server/observability/cluster-metrics.ts';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { SimNode } from '../node/sim-node.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { TxnWorld } from '../../database/transactions/txn-world.ts';

test('each group tells its role, term, lag and elections', async () => {
  const { node } = await SimNode.start(SimMachine.first(new Prng(1)));
  const metrics = new Metrics();
  observeGroups(metrics, node.host.groups);
  const text = await metrics.text();
  for (const { partition } of node.host.groups) {
    for (const sample of [
      `cairn_group_role{partition="${partition}",role="leader"} 1`,
      `cairn_group_term{partition="${partition}"} 1`,
      `cairn_group_lag_entries{partition="${partition}"} 0`,
      `cairn_group_elections_total{partition="${partition}"} 1`,
      `cairn_group_elections_won_total{partition="${partition}"} 1`,
    ]) {
      assert.ok(text.includes(`\n${sample}\n`), sample);
    }
  }
});

test('each other node tells whether it is up and its round trip, once that was measured', async () => {
  const metrics = new Metrics();
  const peer = { queuedBytes: 0, requests: 0 };
  observePeers(metrics, () => ({
    ...newCounters(),
    sentBytes: 12,
    peers: [
      { ...peer, nodeId: 'n2', up: true, roundTripMs: 0.5 },
      { ...peer, nodeId: 'n3', up: false, roundTripMs: null },
    ],
    incomingConnections: 0,
    bulkStreams: 0,
  }));
  const text = await metrics.text();
  assert.match(text, /cairn_peer_up\{node="n2"\} 1\ncairn_peer_up\{node="n3"\} 0\n/);
  assert.match(text, /cairn_peer_round_trip_seconds\{node="n2"\} 0\.0005\n/);
  assert.doesNotMatch(text, /round_trip_seconds\{node="n3"\}/);
  assert.match(text, /cairn_peer_sent_bytes_total 12\n/);
});

test('what has to move is told by state, also when that is nothing or the cluster has no map yet', async () => {
  for (const [ledMoves, expected] of [
    [{ waiting: 5, moving: 2, nodes: new Map() }, [5, 2]],
    [null, [0, 0]],
  ] as const) {
    const metrics = new Metrics();
    observeMoves(metrics, { ledMoves, redundancy: null });
    const samples = `\ncairn_group_moves{state="waiting"} ${expected[0]}\ncairn_group_moves{state="moving"} ${expected[1]}\n`;
    assert.ok((await metrics.text()).includes(samples));
  }
});

test('transactions tell their results, and the keys that they have locked', async () => {
  const world = new TxnWorld(1, 1);
  await world.start();
  const [first] = world.nodes;
  const metrics = new Metrics();
  const { transactions, timestamps } = first!.running!.node;
  observeTransactions(metrics, transactions, timestamps);
  const keys = world.keysApart(3);
  const put = Object.fromEntries(keys.map((key) => [key, 1]));
  await world.run(world.txn(first!, { put }));
  await world.run(world.txn(first!, { if: { [keys[0]!]: 1, [keys[1]!]: 1 }, put }));
  const samples = new Map((await metrics.text()).split('\n').map((line) => line.split(' ') as [string, string]));
  for (const [name, value] of Object.entries({
    'cairn_transactions_total{result="committed"}': 1,
    'cairn_transactions_total{result="refused"}': 1,
    cairn_transaction_attempts_total: 2,
    cairn_transaction_duration_seconds_count: 2,
    'cairn_lock_questions_total{asker="reader"}': 0,
  })) {
    assert.equal(Number(samples.get(name)), value, name);
  }
  assert.ok(Number(samples.get('cairn_locked_keys')) >= 0);
  world.cluster.stopAll();
});

test('reads over several partitions tell their attempts and how long they held commits', async () => {
  const metrics = new Metrics();
  observeReadTimestamps(metrics, { rounds: 5, failedRounds: 2, endedFences: 1 }, { count: 3, fencedMs: 250 });
  const text = await metrics.text();
  for (const sample of [
    'rounds_total 5',
    'rounds_failed_total 2',
    'holds_ended_total 1',
    'held_seconds_total 0.25',
    'holds 3',
  ]) {
    assert.ok(text.includes(`\ncairn_instant_${sample}\n`), sample);
  }
});

test('watches tell how many there are and what they were told', async () => {
  const metrics = new Metrics();
  observeWatches(metrics, { count: 3, deliveredChanges: 70, feed: { rounds: 5 } });
  const text = await metrics.text();
  for (const sample of ['watches 3', 'watch_events_total 70', 'watch_rounds_total 5']) {
    assert.ok(text.includes(`\ncairn_${sample}\n`), sample);
  }
});

test('a backup tells how far it reaches, and of which cluster it is', async () => {
  const metrics = new Metrics();
  const plan = { epoch: 1, id: '', address: '/backup', settings: {}, keep: '7d', baseEveryMs: 1 };
  const progress = { state: 'following', restorableUntilMs: 5000, copiedKeys: 0, trouble: null } as const;
  observeBackup(metrics, 'c1', { plan, progress });
  const text = await metrics.text();
  for (const sample of ['enabled{cluster_id="c1"} 1', 'restorable_timestamp_seconds{cluster_id="c1"} 5']) {
    assert.ok(text.includes(`\ncairn_backup_${sample}\n`), sample);
  }
});
