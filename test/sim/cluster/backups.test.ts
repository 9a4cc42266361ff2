import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations, type Mutation } from '../../../src/base/mutations.js';
import { chooses } from '../../../sim/cluster/features/features.js';
import { runCluster } from '../../../sim/cluster/run.js';

/** Another order of events may hide the bug in one run. */
const RUNS = 4;

afterEach(() => plantMutations([]));

/** Plants the bug and runs seeds from this one on until one fails. Resolves with what it says. */
async function found(mutation: Mutation, firstSeed: number): Promise<string> {
  plantMutations([mutation]);
  for (let seed = firstSeed, runs = 0; runs < RUNS; seed++) {
    if (!chooses('backups', seed)) continue;
    runs++;
    const { failure } = await runCluster({ seed, features: { queries: false } });
    if (failure !== null) return failure.message;
  }
  return `${mutation} was not found`;
}

// Each run takes long, so these are the bugs that are found at once. docs/internals/simulator.md lists all.
test('Rule backups-restore-what-was: a backup that lacks or invents something is found', async () => {
  assert.match(await found('backup-expiry-left-out', 20), /^backup: .* expires at 0 ms, expected/);
  assert.match(await found('backup-deletes-left-out', 1), /^backup: /);
});

test('Rule consumers-keep-their-history: a hold that the backup overwrites is found', async () => {
  assert.match(await found('consumer-hold-overwritten', 1), /^retention: /);
});

test('Rule backups-hide-no-gap: a gap between files is found', async () => {
  const ends = /^liveness: the backup ends|^backup: a node said that all before/;
  // If a change lies right in the gap, the restore refuses its file.
  const endsOrIsRefused = new RegExp(`${ends.source}|^backup: .* expected revisions above`);
  assert.match(await found('backup-gap-between-files', 1), endsOrIsRefused);
  assert.match(await found('backup-leader-own-position', 6), ends);
});
