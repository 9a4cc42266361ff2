import assert from 'node:assert/strict';
import { test } from 'node:test';
import { main } from '../../../sim/main.ts';
import { flagsOf } from '../../../sim/cluster/features/features.ts';
import { runCluster, swarmOf } from '../../../sim/cluster/run.ts';
import { Totals } from '../../../sim/cluster/campaign.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 6);
async function sim(...parameters: string[]): Promise<{ code: number; text: string }> {
  let text = '';
  const say = (more: string): void => {
    text += more;
  };
  const command = 'npm run sim --';
  return { code: await main(parameters, { command, out: say, err: say, nowMs: () => performance.now() }), text };
}

/** Of the seeds that have run. */
const digestOfSeed = new Map<number, string>();

test('clusters under faults keep every promise', async () => {
  const totals = new Totals();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = await runCluster({ seed });
    assert.equal(
      result.failure?.message,
      undefined,
      `npm run sim -- --replay ${seed} --partitions ${result.swarm.groups} ${flagsOf(result.features)}`,
    );
    totals.add(result);
    digestOfSeed.set(seed, result.digest);
  }
  assert.equal(totals.shortfall, null);
  assert.ok(totals.answered > 50 * SEEDS, `${totals.answered} calls were answered`);
  // Two of the first six seeds have queries.
  if (SEEDS >= 6) assert.ok(totals.reached.get('answers of an index compared with a scan') > 0);
});

test('a seed is the same run each time, to the event', async () => {
  const digests = new Set<string>();
  for (const hasMessageFaults of [false, true]) {
    let seed = 1;
    while (swarmOf(seed).hasMessageFaults !== hasMessageFaults) seed++;
    const first = digestOfSeed.get(seed) ?? (await runCluster({ seed })).digest;
    assert.equal((await runCluster({ seed })).digest, first);
    digests.add(first);
  }
  assert.equal(digests.size, 2);
});

test('a planted bug is found, shrunk, and the smaller run fails again', async () => {
  const planted = ['--mutation', 'cluster-hard-state-unwritten'];
  const { code, text } = await sim('--seeds', '5', '--shrink', '1', ...planted);
  assert.equal(code, 1);
  const smaller = /^smaller: npm run sim -- (.*)$/m.exec(text)?.[1];
  assert.ok(smaller !== undefined, text);
  const again = await sim(...smaller.split(' ').map((word) => word.replaceAll("'", '')));
  assert.equal(again.code, 1, again.text);
  assert.equal((await sim('--seeds', '1', '--first-seed', '5')).code, 0, 'the bug is taken out again');
});

test('--partitions fixes the number of partitions, which the result names', async () => {
  const { code, text } = await sim('--replay', '5', '--until', '200', '--partitions', '5');
  assert.equal(code, 0, text);
  assert.match(text, /^seed 5: \d nodes, 5 partitions/);
  assert.equal((await sim('--partitions', '0')).code, 2);
});

test('--help teaches, --list-mutations names all bugs, wrong options say what is expected', async () => {
  assert.match((await sim('--help')).text, /--replay SEED/);
  assert.match((await sim('--list-mutations')).text, /raft-vote-twice +a second candidate/);
  const wrong = await sim('--mutation', 'none');
  assert.equal(wrong.code, 2);
  assert.match(wrong.text, /--list-mutations names them/);
});
