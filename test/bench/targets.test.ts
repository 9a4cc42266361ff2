import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runtimeInLogLine } from '../../bench/runner/cairn-node.ts';
import type { Figure } from '../../bench/runner/row.ts';
import { plainFigure } from '../../bench/runner/statistics.ts';
import { computedRate } from '../../bench/server/targets/computed-rate.ts';
import { targetsText } from '../../bench/server/targets/report.ts';
import { block, published } from './published.ts';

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
  figure('read-binary-2-kb', 50_000, 40_000, 0.95),
  figure('write-http-lean-2-kb', 10_000, 12_000, 0.5),
];
const find = (name: string): Figure | undefined => FIGURES.find((each) => each.name === name);

function assertLine(page: string, line: string): void {
  assert.ok(page.split('\n').includes(line), page);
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

test('the README does not round a missed rate up to its target', () => {
  const figures = [figure('read-binary', 50_000, 51_600, 0.5), figure('read-binary-2-kb', 50_000, 49_990, 0.5)];
  assertLine(published(block('results'), figures), '| reads, TypeScript client | 52,000 /s | **49,000 /s (missed)** |');
});

test('the README has both sizes, and marks a rate that misses its target', () => {
  assertLine(
    published(block('results'), FIGURES),
    '| reads, TypeScript client | 80,000 /s | **40,000 /s (missed)** † |',
  );
});

test('the page marks a rate that the load generator has limited', () => {
  assertLine(
    published(block('bursts'), FIGURES),
    '| reads, TypeScript client | 80,000 /s | 4.00 ms | **40,000 /s (missed)** † | 4.00 ms |',
  );
});

test('a half minute of lasting load that misses the target is marked, although the median reaches it', () => {
  const rate = { ...plainFigure('lasting-load-2-kb', '', '/s', [11_000, 9000, 12_000]), bar: FIGURES[0]!.bar };
  const disk = plainFigure('lasting-load-2-kb-disk', '', 'GB', [3]);
  assertLine(published(block('lasting-load'), [rate, disk]), '| 2 KB | 11,000 /s | **9,000 /s (missed)** | 3.00 GB |');
});

test('a rate is computed from the CPU time of the busiest node', () => {
  const rate = computedRate('everyday-write-rate', 'write', [
    [10, 25, 15],
    [50, 9, 9],
    [9, 9, 20],
  ]);
  assertLine(published(block('computed-rates'), [rate]), '| durable writes | 25.0 µs | 40,000 /s | 20,000 /s |');
});

test('a run that has measured only one size does not replace a published line', () => {
  const page = published(block('results'), FIGURES);
  assert.equal(published(page, [figure('read-binary', 50_000, 1, 0.5)]), page);
});

test('the runtime is read from the log of the node', () => {
  const runtime = (server: string): string | null => runtimeInLogLine(`{"msg":"the HTTP port uses ${server}"}`);
  assert.equal(runtime('node:net of Node.js 26.1.0'), 'Node.js 26.1.0, built-in server');
  assert.equal(runtime('uWebSockets.js 20.69.0'), `Node.js ${process.versions.node}, uWebSockets.js 20.69.0`);
});
