// The row `capacity`: 10 million keys on one node, and each operation whose cost grows with the data.
// Run the row with two values of --keys to find a cost that grows faster than the data.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '../../../src/base/cluster-json.ts';
import { binaryLoad, type BinaryLoadResult } from '../../runner/binary-load.ts';
import { compiled } from '../../runner/c-program.ts';
import {
  metric,
  readStatus,
  runCommand,
  settle,
  startBackup,
  startCairn,
  type CairnNode,
} from '../../runner/cairn-node.ts';
import { diskBytes } from '../../runner/data-files.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { ratioFigure } from '../../runner/statistics.ts';
import { BYTES_PER_GB, CapacityRun, gigabytes, stopwatch } from './capacity-run.ts';
import { compactingShare, provokeCompactions } from './compactions.ts';
import { ITEM_BYTES, shuffledIds, VALUE_BYTES } from './documents.ts';
import { cairnStore, LARGE_BATCHES, load } from './stores.ts';

const PREFIX = 'key:';
const BYTES_PER_MB = 1 << 20;
const POLL_MS = 250;
const WARM_UP_SECONDS = 5;
const LATENCY_SECONDS = 30;
const REQUESTS_PER_SECOND = 2000;
const LEVEL_LOAD: Bar = { reach: 0.7, aim: 0.7, better: 'higher', stretch: true };

async function loadTenths(run: CapacityRun, node: CairnNode): Promise<void> {
  const ids = shuffledIds(run.keys);
  const total = stopwatch();
  const rates: number[] = [];
  for (let tenth = 1; tenth <= 10; tenth++) {
    const part = ids.subarray(((tenth - 1) * run.keys) / 10, (tenth * run.keys) / 10);
    const elapsed = stopwatch();
    const { keysPerSecond, retries } = await load(cairnStore(node), part, LARGE_BATCHES);
    const { seconds, cpuSeconds } = elapsed();
    const memory = `${Math.round(node.child.residentMegabytes())} MB resident`;
    const remark = `${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU, ${memory}, ${retries} retries`;
    run.report(`tenth-${tenth}`, `keys loaded in tenth ${tenth}`, keysPerSecond, '/s', remark);
    rates.push(keysPerSecond);
  }
  const size = `${run.keys.toLocaleString('en')} keys (${gigabytes(run.keys * ITEM_BYTES)})`;
  run.reportTime('load', `loading ${size}`, total());
  const last = { name: 'the last tenth', unit: 'keys/s', rounds: rates.slice(-1) };
  const first = { name: 'the first tenth', unit: 'keys/s', rounds: rates.slice(0, 1) };
  run.bench.report(ratioFigure('capacity-tenths', 'load rate of the last tenth', LEVEL_LOAD, last, first));
}

async function footprint(run: CapacityRun, node: CairnNode): Promise<void> {
  const elapsed = stopwatch();
  await settle(node);
  run.reportTime('settle', 'finishing the compactions after the load', elapsed());
  const counters = ['log_written', 'flushed', 'compaction_written'];
  const written = await Promise.all(counters.map((counter) => metric(node, `cairn_${counter}_bytes_total`)));
  const dataBytes = run.keys * ITEM_BYTES;
  const amplification = written.reduce((sum, bytes) => sum + bytes) / dataBytes;
  const onDisk = `${gigabytes(diskBytes(run.nodeFolder))} on disk`;
  run.report('amplification', 'write amplification, including the log', amplification, 'x', onDisk);
  run.report('memory', 'peak memory during the load', node.child.peakMegabytes(), 'MB');
}

/** Sends at a fixed rate, so a stall counts for each request that it delays. */
function getsAndPuts(
  run: CapacityRun,
  node: CairnNode,
  seconds: number,
): Promise<[BinaryLoadResult, BinaryLoadResult]> {
  const common = {
    port: node.clientPort,
    connections: 16,
    pipeline: 64,
    keys: run.keys,
    seconds,
    ratePerSecond: REQUESTS_PER_SECOND,
  };
  return Promise.all([
    binaryLoad({ ...common, op: 'get' }),
    binaryLoad({ ...common, op: 'put', valueBytes: VALUE_BYTES, randomValues: true }),
  ]);
}

async function latencies(run: CapacityRun, node: CairnNode): Promise<void> {
  // The load has used only HTTP batches, so V8 has not compiled the code of these requests yet.
  if (!run.bench.quick) await getsAndPuts(run, node, WARM_UP_SECONDS);
  await provokeCompactions(node, run.keys);
  const seconds = run.bench.quick ? 1 : LATENCY_SECONDS;
  const [[get, put], share] = await Promise.all([getsAndPuts(run, node, seconds), compactingShare(node, seconds)]);
  for (const [name, { p50Ms, p99Ms }] of Object.entries({ get, put })) {
    const title = `p99 of a ${name.toUpperCase()} at ${REQUESTS_PER_SECOND.toLocaleString('en')} /s`;
    const remark = `p50 ${p50Ms.toFixed(1)} ms; compactions ran ${Math.round(share * 100)} % of the time`;
    run.report(`${name}-p99`, title, p99Ms, 'ms', remark);
  }
  // The random reads have opened the tables.
  const metaMb = (await metric(node, 'cairn_table_meta_bytes')) / BYTES_PER_MB;
  const perGb = metaMb / ((run.keys * ITEM_BYTES) / BYTES_PER_GB);
  run.report('memory-per-gb', 'memory of table indexes and filters per GB', perGb, 'MB');
}

async function restart(run: CapacityRun): Promise<void> {
  await run.kill();
  const elapsed = stopwatch();
  await run.node();
  run.reportTime('restart', 'start after `kill -9`', elapsed());
}

async function count(run: CapacityRun, node: CairnNode): Promise<void> {
  const elapsed = stopwatch();
  await expectKeys(node, run.keys);
  run.reportTime('count', 'counting all keys', elapsed());
}

async function expectKeys(node: CairnNode, keys: number): Promise<void> {
  const found = Number(await runCommand(node, 'count', PREFIX, '--timeout-ms=30m'));
  if (found !== keys) throw new Error(`expected ${keys} keys, found ${found}`);
}

/** Holds the backup and the restored node. */
function copiesOf({ bench }: CapacityRun): string {
  return path.join(bench.folder, 'copies');
}

async function backUp(run: CapacityRun, node: CairnNode): Promise<void> {
  const target = path.join(copiesOf(run), 'backup');
  const elapsed = stopwatch();
  await startBackup(node, target);
  run.reportTime('backup', `full backup into a folder (${gigabytes(diskBytes(target))})`, elapsed());
}

async function stopBackup(_: CapacityRun, node: CairnNode): Promise<void> {
  await runCommand(node, 'backup', 'stop');
}

async function restore(run: CapacityRun): Promise<void> {
  const restored = await startCairn(path.join(copiesOf(run), 'restored'));
  const elapsed = stopwatch();
  await runCommand(restored, 'restore', path.join(copiesOf(run), 'backup'), '--to=newest');
  const timing = elapsed();
  await expectKeys(restored, run.keys);
  run.reportTime('restore', 'restoring the backup into a new node', timing);
  await restored.child.stop('SIGKILL');
}

async function buildIndex(run: CapacityRun, node: CairnNode): Promise<void> {
  const elapsed = stopwatch();
  await runCommand(node, 'index', 'create', 'by-group', PREFIX, 'group');
  run.reportTime('index', 'building an index of one field', elapsed());
}

async function join(run: CapacityRun, first: CairnNode): Promise<void> {
  const before = JSON.parse(await readStatus(first, 'cluster')) as ClusterStatus;
  first.child.resetPeak();
  const elapsed = stopwatch();
  const flags = ['--node-id=n2', `--join=127.0.0.1:${first.peerPort}`];
  const second = await startCairn(path.join(run.bench.folder, 'second'), flags);
  while (!(await Promise.all([first, second].map((node) => hasApplied(node, before)))).every(Boolean))
    await sleep(POLL_MS);
  run.reportTime('join', 'a second node joins and copies all data', elapsed());
  const sender = `the first node: ${Math.round(first.child.peakMegabytes())} MB`;
  run.report('join-memory', 'peak memory of the joining node', second.child.peakMegabytes(), 'MB', sender);
}

/** Whether the node has applied every entry that was committed in `before`. Rejects if the node has crashed. */
async function hasApplied(node: CairnNode, before: ClusterStatus): Promise<boolean> {
  const { partitions = [] } = JSON.parse(await readStatus(node, 'cluster')) as Partial<ClusterStatus>;
  return before.partitions.every(({ commitIndex }, i) => (partitions[i]?.appliedIndex ?? -1) >= commitIndex);
}

async function runPhases(bench: Bench): Promise<readonly Figure[]> {
  compiled('cairn-load');
  compiled('replay');
  const run = new CapacityRun(bench, bench.keys ?? (bench.quick ? 50_000 : 10_000_000));
  if (await run.phase('load', loadTenths)) {
    await run.phase('compactions', footprint);
    await run.phase('latencies', latencies);
    await run.phase('restart', restart);
    await run.phase('count', count);
    const hasBackup = await run.phase('backup', backUp);
    await run.phase('end of the backup', stopBackup);
    if (hasBackup) await run.phase('restore', restore);
    await fs.promises.rm(copiesOf(run), { recursive: true, force: true });
    await run.phase('index', buildIndex);
    await run.phase('join', join);
  }
  run.finish();
  return [];
}

export const capacity: Row = {
  name: 'capacity',
  title: '10 million keys (or --keys) on one node: load, latency, restart, count, backup, restore, index, join',
  isLong: true,
  run: runPhases,
};
