import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fillBlocks } from '../../bench/page/blocks.js';
import { runtimeInLogLine } from '../../bench/runner/cairn-node.js';
import { json, type SavedRun } from '../../bench/runner/report.js';
import type { Figure } from '../../bench/runner/row.js';
import { plainFigure } from '../../bench/runner/statistics.js';
import { targetsByRuntime, targetsText } from '../../bench/server/targets/report.js';

function figure(name: string, target: number, rate: number, generatorBusyShare: number): Figure {
  return {
    ...plainFigure(`targets-${name}`, name, '/s', [rate]),
    bar: { reach: target, aim: target, better: 'higher' },
    load: { p50Ms: 1, p99Ms: 4, cpuMicroseconds: 20, generatorBusyShare, setup: '2 cores' },
  };
}

const FIGURES = [
  figure('write-binary', 10_000, 10_000, 0.95),
  figure('write-http', 10_000, 9999, 0.5),
  figure('read-binary', 50_000, 80_000, 0.5),
  figure('read-http', 50_000, 20_000, 0.99),
];
const find = (name: string): Figure | undefined => FIGURES.find((each) => each.name === name);
const UWS = 'Node.js 20.20.2, uWebSockets.js 20.30.0';
const BUILT_IN = 'Node.js 26.1.0, built-in server';

function runOn(runtime: string, leanRate: number, others = FIGURES): SavedRun {
  const lean = [figure('write-http-lean', 10_000, 20_000, 0.5), figure('read-http-lean', 50_000, leanRate, 0.5)];
  const figures = [...others, ...lean].map((each) => ({
    ...each,
    load: { ...each.load!, setup: `2 cores (EPYC), ${runtime}` },
  }));
  const rows = [{ name: 'targets', figures, skipped: null, failed: null }];
  return JSON.parse(json(rows, { quick: false, seconds: 2, keys: undefined })) as SavedRun;
}

function published(block: string, ...runs: SavedRun[]): string[] {
  const page = `<!-- figures: ${block} -->\nstale\n<!-- end -->`;
  return fillBlocks(page, runs[0]!, find, targetsByRuntime(runs)).split('\n').slice(1, -1);
}

test('the report says of each rate whether it is short, and whether the load generator was the limit', () => {
  const lines = targetsText(find)!.replace(/ {2,}/g, '|').split('\n');
  assert.deepEqual(lines.slice(2, 6), [
    'write-binary|10,000 /s|10,000 /s|1.00 ms|4.00 ms|20.0 µs|95 %|reached; the load generator was the limit',
    'write-http|10,000 /s|9,999 /s|1.00 ms|4.00 ms|20.0 µs|50 %|short',
    'read-binary|50,000 /s|80,000 /s|1.00 ms|4.00 ms|20.0 µs|50 %|reached',
    'read-http|50,000 /s|20,000 /s|1.00 ms|4.00 ms|20.0 µs|99 %|short; the load generator was the limit',
  ]);
});

test('the README shows the last run on the first runtime, and says which rate misses its target', () => {
  assert.deepEqual(published('target-rates', runOn(UWS, 1), runOn(BUILT_IN, 60_000), runOn(UWS, 40_000)), [
    '- The TypeScript client reaches **10,000** writes and **80,000** reads a second.',
    '- A lean HTTP load generator reaches **20,000** writes and **40,000** reads a second.',
    '  The reads miss their target on this machine.',
    `- An HTTP read takes 20.0 µs of the node's CPU time (${UWS}).`,
  ]);
});

test('the page has a table for each runtime', () => {
  const captions = published('targets', runOn(UWS, 1), runOn(BUILT_IN, 1)).filter((line) => line.endsWith(':'));
  assert.deepEqual(captions, [`On 2 cores (EPYC), ${UWS}:`, `On 2 cores (EPYC), ${BUILT_IN}:`]);
});

test('an interrupted run does not replace the published targets', () => {
  for (const block of ['targets', 'target-rates']) assert.deepEqual(published(block, runOn(UWS, 1, [])), ['stale']);
});

test('the runtime is read from the log of the node', () => {
  const runtime = (server: string): string | null => runtimeInLogLine(`{"msg":"the HTTP port uses ${server}"}`);
  assert.equal(runtime('node:net of Node.js 26.1.0'), BUILT_IN);
  assert.equal(
    runtime('uWebSockets.js 20.30.0 (for glibc 2.27)'),
    `Node.js ${process.versions.node}, uWebSockets.js 20.30.0`,
  );
});
