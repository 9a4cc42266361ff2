import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DISTURBANCES } from '../../../sim/cluster/failover/disturbance.ts';
import { runFailover } from '../../../sim/cluster/failover/run-failover.ts';
import { runFalseAlarm } from '../../../sim/cluster/failover/run-false-alarm.ts';

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['CAIRN_TEST_SEEDS'] ?? 1) }, (_, i) => FIRST_SEED + i);
/** A run has six clients. */
const MAX_CONNECTIONS = 6 * 10;

for (const partitions of [1, 4]) {
  for (const fault of ['kill', 'freeze', 'hanging disk', 'cut', 'cut-outgoing', 'cut-incoming'] as const) {
    for (const role of ['leader', 'follower'] as const) {
      test(`rule clients-leave-failed-nodes: ${fault} of a ${role}, with ${partitions} partitions`, async () => {
        for (const seed of SEEDS)
          await assert.doesNotReject(runFailover({ seed, fault, role, partitions }), `seed ${seed}`);
      });
    }
  }

  for (const [i, kind] of DISTURBANCES.entries()) {
    test(`rule false-alarms-cost-only-time: ${kind}, with ${partitions} partitions`, async () => {
      for (const number of SEEDS) {
        const seed = 100 * number + 10 * i + partitions;
        await assert.doesNotReject(runFalseAlarm({ seed, partitions, given: { kind } }), `seed ${seed}`);
      }
    });
  }

  test(`an outage of 5 s fails no call, and causes few connections, with ${partitions} partitions`, async () => {
    for (const seed of SEEDS) {
      const connections = await runFailover({ seed, fault: 'outage', role: 'leader', partitions });
      assert.ok(connections <= MAX_CONNECTIONS, `${connections} connections with seed ${seed}`);
    }
  });
}
