import assert from 'node:assert/strict';
import { test } from 'node:test';
import { growthLines } from '../../bench/page/growth-table.ts';
import type { Figure } from '../../bench/runner/row.ts';
import { verdict } from '../../bench/runner/statistics.ts';
import {
  BASELINE,
  CONTROL,
  figuresOf,
  LARGER_CLUSTERS,
  sidesFor,
  type Round,
} from '../../bench/server/growing-cluster/figures.ts';
import { LOADS } from '../../bench/server/growing-cluster/loads.ts';

const NINE = LARGER_CLUSTERS.at(-1)!;

function roundsAt(perSecond: number, errors = 0): Round[] {
  const costs = { cpuUs: 1, v8Share: 0, maxBusyShare: 1, meanBusyShare: 1 };
  return [{ ...costs, perSecond, errors, firstError: undefined, isSettled: true }];
}

function nineNodes(controlPerSecond: number | null, errors = 0): Figure {
  const rounds = new Map([
    [BASELINE, roundsAt(1000)],
    [NINE, roundsAt(2500, errors)],
  ]);
  if (controlPerSecond !== null) rounds.set(CONTROL, roundsAt(controlPerSecond));
  return figuresOf(LOADS[0]!, rounds)[0]!;
}

test('one wanted figure needs only its own cluster and three nodes', () => {
  const sides = LOADS.flatMap((load) => sidesFor(load, (name) => name.includes('http-put-9')));
  assert.deepEqual(sides, [BASELINE, NINE]);
});

test('a ratio clears its bar only beside a control from 2.7 to 3.3', () => {
  const verdicts = [null, 2600, 2700, 3300, 3400].map((control) => verdict(nineNodes(control)));
  assert.deepEqual(verdicts, [null, null, 'reach', 'reach', null]);
});

test('the page marks a ratio whose requests have failed, and gives the reason', () => {
  const figure = nineNodes(3000, 7);
  const text = growthLines((name) => (name === figure.name ? figure : undefined)).join('\n');
  assert.match(text, /\| 1,000 \/s \|.*\| 2\.50 † \|.*7 of the requests failed/s);
});
