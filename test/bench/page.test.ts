import assert from 'node:assert/strict';
import fs from 'node:fs';
import { test } from 'node:test';
import { ratioText } from '../../bench/page/markdown.ts';
import { root } from '../../bench/runner/child.ts';
import type { SavedRun } from '../../bench/runner/report.ts';
import type { Figure } from '../../bench/runner/row.ts';
import { plainFigure, ratioFigure } from '../../bench/runner/statistics.ts';
import { block, published, SAVED_RUN } from './published.ts';

const PAGE = `before\n${block('large-costs')}\nafter\n`;

function cost(name: string, ours: number[], theirs: number[]): Figure {
  return ratioFigure(
    name,
    '',
    null,
    { name: 'A', unit: 'µs', rounds: ours },
    { name: 'B', unit: 'µs', rounds: theirs },
  );
}

function runOf(release: string, node: string, cpu: string): SavedRun {
  return { ...SAVED_RUN, release, machine: { ...SAVED_RUN.machine, node, cpu } };
}

test('the page gives a cost as a multiple with its range, and marks a higher cost', () => {
  const page = published(PAGE, [cost('large-cpu-get', [20, 40, 80], [20, 20, 20])]);
  assert.ok(page.includes('| CPU time of a GET | 40.0 µs | **2.00** (1.00 to 4.00) |'), page);
});

test('a ratio that rounds to 1 is not marked', () => {
  const texts = (better: 'higher' | 'lower') => [0.994, 0.997, 1.003, 1200].map((ratio) => ratioText(ratio, better));
  assert.deepEqual(texts('higher'), ['**0.99**', '1.00', '1.00', '1,200']);
  assert.deepEqual(texts('lower'), ['0.99', '1.00', '1.00', '**1,200**']);
});

test('a table can have only ratios, or only measured values', () => {
  assert.match(published(block('cluster-cost'), [cost('cluster-cost-get', [1], [2])]), /^\| binary GET \| 0.50 \|$/m);
  assert.match(
    published(block('latency'), [cost('large-latency-get-etcd', [1], [2])]),
    /GET \| 1.00 µs \| 2.00 µs \|$/m,
  );
});

test('a figure that the run lacks is shown as not measured, and the text around a block stays', () => {
  const page = published(PAGE, [plainFigure('large-peak', '', 'MB', [700])]);
  assert.match(page, /^before\n<!-- figures: large-costs -->\n.*GET \| not measured .*\n<!-- end -->\nafter\n$/s);
  assert.doesNotMatch(page, /stale/);
});

test('a run of one row replaces its own line, and keeps the other lines of the table', () => {
  const publish = (page: string, name: string, rate: number) => published(page, [plainFigure(name, '', '/s', [rate])]);
  const page = publish(publish(PAGE, 'large-cold-get', 1000), 'large-cold-range', 2000);
  assert.match(publish(page, 'large-cold-get', 3000), /3,000 \/s.*\n.*2,000 \/s/);
});

test('a table stays as it is if the run has none of its figures', () => {
  assert.equal(published(PAGE, []), PAGE);
});

test('a caption names an earlier run until a run replaces all lines of the table', () => {
  const figures = (time: number) => ['get', 'put'].map((call) => cost(`large-latency-${call}-etcd`, [time], [1]));
  const captionIn = (page: string) => page.split('\n').at(-2);
  const later = runOf('0.9.0', 'v26.10.0', 'AMD EPYC');
  const first = published(block('latency'), figures(1), runOf('0.7.0', 'v26.1.0', 'Intel(R) Xeon(R) Processor @ 2GHz'));
  const mixed = published(first, figures(2).slice(1), later);
  assert.equal(captionIn(mixed), '*Cairn 0.7.0 and 0.9.0; Node.js 26; Intel Xeon 2GHz and AMD EPYC*');
  assert.equal(captionIn(published(mixed, figures(3), later)), '*Cairn 0.9.0; Node.js 26; AMD EPYC*');
  const replacedInSteps = published(mixed, figures(2).slice(0, 1), later);
  assert.equal(captionIn(published(replacedInSteps, figures(2), later)), '*Cairn 0.9.0; Node.js 26; AMD EPYC*');
});

test('a saved run has the version of the package', () => {
  assert.ok(fs.readFileSync(`${root}/package.json`, 'utf8').includes(`"version": "${SAVED_RUN.release}"`));
});

test('each table of the benchmarks page is followed by its release', () => {
  const paragraphs = fs.readFileSync(`${root}/docs/benchmarks.md`, 'utf8').split('\n\n');
  const tables = [...paragraphs.entries()].filter(([, text]) => text.includes('\n| --- |'));
  assert.ok(tables.length > 0);
  for (const [i, table] of tables)
    assert.match(paragraphs.slice(i + 1).join('\n'), /^(The ratios marked[^*]*)?\*Cairn \d+\.\d+\.\d+/, table);
});

test('the table of HTTP servers names both runtimes', () => {
  const page = published(block('http-servers'), [cost('node-http-get-tls', [40], [20])]);
  assert.ok(page.includes('| one node | A | B | ratio |'), page);
  assert.ok(page.includes('| CPU time of a GET, with TLS | 40.0 µs | 20.0 µs | **2.00** |'), page);
});

test('the table of failovers names the version of etcd', () => {
  const figure = { ...cost('failover-kill', [40], [20]), against: 'etcd 3.4.23' };
  assert.match(published(block('failover'), [figure]), /^\| the slowest put \| Cairn \| etcd 3\.4\.23 \|$/m);
});

test('a comparison of the README has the rounded range of its table, and needs all lines of that table', () => {
  const figures = ['a', 'b', 'c', 'e'].map((mix, i) => cost(`large-ycsb-${mix}-mongodb`, [[46, 197, 8, 30][i]!], [10]));
  const lineOf = (page: string) => /^- \[YCSB.*\): (.*)$/m.exec(page)![1];
  assert.equal(lineOf(published(block('results'), figures)), '**0.80 to 20 times** the rate of MongoDB');
  const incomplete = [...figures.slice(1), cost('failover-kill', [1], [1])];
  assert.equal(lineOf(published(block('results'), incomplete)), 'not measured');
});
