import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, temporaryDirectory } from './data-directory.ts';
import { member } from './http-call.ts';
import { keyOfEachPartition } from './partition-keys.ts';
import { compilePreload, preloadObstacle, SHIFTED_CLOCK_SOURCE } from './preload.ts';

const DAY_SECONDS = 86_400;
/** As in src/replication/groups/revision-clock.ts. */
const REVISION_EPOCH_MS = Date.UTC(2025, 0, 1);
const REVISIONS_PER_MS = 4096;
/** Half a second, and what the clocks of one machine's processes and a crash may add. */
const MAX_AHEAD_MS = 10_000;

test(
  'Rule revisions-only-rise: of three processes one has its clock a day ahead: revisions of all partitions stay at the time of the others',
  { skip: preloadObstacle() ?? false },
  async (t) => {
    const directory = temporaryDirectory(t);
    const shim = {
      ...compilePreload(directory, 'clock', SHIFTED_CLOCK_SOURCE),
      CAIRN_TEST_CLOCK_OFFSET: `${DAY_SECONDS}`,
    };
    const cluster = await Cluster.start(directory, { started: [] });
    afterwards(t, () => cluster.stopAll());
    await Promise.all(NODES.map((name) => cluster.startNode(name, name === 'n1' ? shim : {})));
    const { time } = JSON.parse(cluster.servers.get('n1')!.lines.at(-1)!) as { time: number | string };
    assert.ok(new Date(time).getTime() > Date.now() + (DAY_SECONDS - 600) * 1000, `the clock of n1 says ${time}`);
    const check = async (): Promise<void> => {
      for (const key of keyOfEachPartition('probe:', cluster.partitions)) {
        const answer = await cluster.call('n2', 'PUT', `/api/v1/kv/${key}`, '{"value":1}');
        if (answer.status !== 200) continue;
        const aheadMs = Number(member(answer.body, 'revision')) / REVISIONS_PER_MS + REVISION_EPOCH_MS - Date.now();
        assert.ok(aheadMs < MAX_AHEAD_MS, `${key} is ${Math.round(aheadMs)} ms ahead`);
      }
    };
    await cluster.whole();
    await check();
    await cluster.stopNode('n1', 'SIGKILL');
    await cluster.whole();
    await check();
    await cluster.startNode('n1', shim);
    await cluster.whole();
    await check();
  },
);
