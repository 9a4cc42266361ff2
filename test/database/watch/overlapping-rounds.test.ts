import assert from 'node:assert/strict';
import test from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Expiries, reportExpiries, type ExpiryScanOptions } from '../../../src/database/watch/expiry-scan.ts';

/** Counts the scans of two rounds that overlap. The rounds advance to 20 and 30. */
async function scansOfRounds(nextExpiry: number): Promise<number> {
  let scans = 0;
  const stored = { eachExpiring: () => nextTurn(++scans === 1 ? nextExpiry : 100) };
  const options = { engine: { history: { floor: 0 } }, stored } as unknown as ExpiryScanOptions;
  const followed = { group: { partition: 0 }, resolved: 10, topics: 1, expiries: new Expiries() };
  await Promise.all([20, 30].map((to) => reportExpiries(options, [{ followed, to }])!));
  return scans;
}

test('a round uses the result of a running scan for expiries', async () => {
  assert.equal(await scansOfRounds(31), 1);
});

test('a round scans again if the running scan ends before an expiry of that round', async () => {
  assert.equal(await scansOfRounds(30), 2);
});
