import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fillBlocks } from '../../bench/page/blocks.js';
import { json, ratioText, type SavedRun } from '../../bench/runner/report.js';
import { plainFigure, ratioFigure } from '../../bench/runner/statistics.js';

const run = JSON.parse(json([], { quick: false, seconds: 3, keys: undefined })) as SavedRun;
const PAGE = 'before\n<!-- figures: large-costs -->\nstale\n<!-- end -->\nafter\n';

test('the page inverts the ratio of a cost and its range, and marks a ratio below 1', () => {
  const large = { name: 'large', unit: 'µs', rounds: [20, 40, 80] };
  const small = { name: 'small', unit: 'µs', rounds: [20, 20, 20] };
  const figure = ratioFigure('large-cpu-get', '', { reach: 2, aim: 1, better: 'lower' }, large, small);
  const page = fillBlocks(PAGE, run, (name) => (name === figure.name ? figure : undefined));
  assert.ok(page.includes('| CPU time of a GET | 40.0 µs | 20.0 µs | **0.50** (0.25 to 1.00) |'), page);
});

test('a ratio that rounds to 1 is not marked', () => {
  assert.deepEqual([0.994, 0.997, 1200].map(ratioText), ['**0.99**', '1.00', '1,200']);
});

test('a figure that the run lacks is shown as not measured, and the text around a block stays', () => {
  const peak = plainFigure('large-peak', '', 'MB', [700]);
  const page = fillBlocks(PAGE, run, (name) => (name === peak.name ? peak : undefined));
  assert.match(page, /^before\n<!-- figures: large-costs -->\n.*GET \| not measured .*\n<!-- end -->\nafter\n$/s);
  assert.doesNotMatch(page, /stale/);
});

test('a run of one row replaces its own line, and keeps the other lines of the table', () => {
  const publish = (page: string, name: string, rate: number): string =>
    fillBlocks(page, null, (each) => (each === name ? plainFigure(name, '', '/s', [rate]) : undefined));
  const page = publish(publish(PAGE, 'large-cold-get', 1000), 'large-cold-range', 2000);
  assert.match(publish(page, 'large-cold-get', 3000), /3,000 \/s.*\n.*2,000 \/s/);
});

test('a table stays as it is if the run has none of its figures', () => {
  assert.equal(
    fillBlocks(PAGE, run, () => undefined),
    PAGE,
  );
});

test('the table of HTTP servers names both runtimes, and inverts a CPU time that has no bar', () => {
  const builtIn = { name: 'Node.js 20, built-in server', unit: 'µs', rounds: [40] };
  const uws = { name: 'Node.js 20, uWebSockets.js', unit: 'µs', rounds: [20] };
  const figure = ratioFigure('node-http-get-tls-20', '', null, builtIn, uws);
  const block = '<!-- figures: http-servers-20 -->\n<!-- end -->';
  const page = fillBlocks(block, null, (name) => (name === figure.name ? figure : undefined));
  assert.ok(page.includes(`| one node | ${builtIn.name} | ${uws.name} | ratio |`), page);
  assert.ok(page.includes('| CPU time of a GET, with TLS | 40.0 µs | 20.0 µs | **0.50** |'), page);
});

test('a headline has the median rate and its ratio to the other store', () => {
  const cairn = { name: 'Cairn', unit: '/s', rounds: [2000, 3000, 7000] };
  const etcd = { name: 'etcd', unit: '/s', rounds: [2000, 2000, 2000] };
  const figure = ratioFigure('three-nodes-http-get', '', { reach: 1, aim: 2, better: 'higher' }, cairn, etcd);
  const readme = '<!-- figures: headlines -->\n<!-- end -->';
  const lines = fillBlocks(readme, run, (name) => (name === figure.name ? figure : undefined)).split('\n');
  assert.equal(lines[1], '- Linearizable reads on three nodes: **3,000 /s**, 1.50 times the rate of etcd');
  assert.equal(lines[2], '- Durable writes on three nodes: not measured');
});
