import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SplitProgress } from '../../../../src/base/split-json.ts';
import { Cluster } from '../../../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { runCli, type Ran } from '../../run-cli.ts';

test('cluster split waits for a node that is down, can be cancelled, and ends after the switch', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { partitions: 1 });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const management = `${cluster.host}:${cluster.servers.get('n1')!.managementPort}`;
  const cairn = (words: string): Promise<Ran> => runCli([...words.split(' '), '--management', management]);
  const metrics = async (): Promise<string> => (await fetch(`http://${management}/metrics`)).text();
  const untilPrinted = (words: string, expected: RegExp): Promise<unknown> =>
    until(`${words} prints ${expected}`, async () => expected.test((await cairn(words)).out));

  await untilPrinted(
    'cluster split --automatic on',
    /^1 partition\nautomatic splits are on, but prevented by .* n1, n2/,
  );
  assert.match((await cairn('cluster split --automatic off')).out, /automatic splits are off/);

  await cluster.stopNode('n3', 'SIGTERM');
  await untilPrinted('cluster split --partitions 2 --yes --no-wait', /the split into 2 partitions is waiting/);
  await untilPrinted('cluster status', /the split into 2 partitions is waiting: node n3 does not respond/);
  assert.match((await cairn('cluster split')).out, /\nn3 +not reached/);
  assert.match(await metrics(), /^cairn_split_stage\{.*stage="waiting"\} 1$/m);
  assert.equal((JSON.parse((await cairn('cluster split --cancel --json')).out) as SplitProgress).split, null);

  const splitting = cairn('cluster split --partitions 4 --yes --json');
  await untilPrinted('cluster split', /into 4 partitions is waiting: node n3/);
  await cluster.startNode('n3');
  const { code, out, err } = await splitting;
  assert.equal(code, 0, err);
  assert.match(err, /^A split cannot be undone/);
  const { partitions, split } = JSON.parse(out) as SplitProgress;
  assert.deepEqual([partitions, split], [4, null]);
  await until('the metrics have the new count', async () => /^cairn_partitions 4$/m.test(await metrics()));
  await untilPrinted('cluster status', /4 partitions: each with a leader/);

  const merge = await cairn('cluster split --partitions 2');
  assert.deepEqual([merge.code, /cannot be merged/.test(merge.err)], [4, true]);
});
