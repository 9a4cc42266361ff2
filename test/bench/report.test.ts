import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chart } from '../../bench/runner/chart.ts';
import { table } from '../../bench/runner/report.ts';
import { plainFigure, ratioFigure } from '../../bench/runner/statistics.ts';

const series = (name: string, rounds: number[]) => ({ name, unit: '/s', rounds });
const against = (name: string, ours: number[], theirs: number[]) =>
  ratioFigure(name, name, { reach: 2, aim: 4, better: 'higher' }, series('Cairn', ours), series('etcd', theirs));

test('the table has the ratio of the medians, and the range of the ratios of single rounds', () => {
  const figures = [against('batch', [300, 100, 400], [100, 100, 200]), plainFigure('scan', 'scan', 's', [3, 1, 2])];
  const [, , ratio, plain] = table([{ name: 'row', figures, skipped: null, failed: null }]).split('\n');
  assert.match(ratio!, /^batch +300\.0 \/s +etcd: 100\.0 \/s +3\.00 x +1\.00 to 3\.00 +>= 2\.00 \/ 4\.00 +pass$/);
  assert.match(plain!, /^scan +2\.00 s +2\.00 s +1\.00 to 3\.00$/);
});

test('the bars of the chart begin at zero, and one that is behind etcd has another colour', () => {
  const image = chart([against('batch', [400], [100]), against('transactions-3-5', [50], [100])])!;
  const bars = [...image.matchAll(/<rect x="\d+" y="\d+" width="(\d+)" height="\d+" fill="(#\w+)"/g)];
  const [behind, ahead] = bars.map(([, width, colour]) => ({ width: Number(width), colour }));
  assert.equal(Math.round(ahead!.width / behind!.width), 8);
  assert.notEqual(ahead!.colour, behind!.colour);
});

test('there is no chart without a comparison with etcd', () => {
  assert.equal(chart([against('http-get-64', [1], [1])]), null);
});
