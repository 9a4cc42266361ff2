import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TODAY } from './builds.ts';
import { promote } from './mirrors.ts';
import { checkRetries, STANDBY_FIXTURES, unpackStandby } from './standby-fixtures.ts';
import { readState } from './stored-state.ts';

for (const name of Object.keys(STANDBY_FIXTURES)) {
  // A forced promotion copies no records, so the answers come from the rows that the release has stored.
  test(`rule old-data-always-opens: ${name} opens without its source, and repeats no write after a forced promotion`, async (t) => {
    const [{ standby }, written] = await unpackStandby(t, name);
    await standby.start(TODAY, ['n1']);
    assert.deepEqual(await readState(standby.client(TODAY), { consistency: 'stale' }), written.state);
    await promote(standby, { force: true });
    await checkRetries(standby, written);
  });

  test(`rule retries-cross-a-switch: ${name} and its source repeat no write, before or after a planned promotion`, async (t) => {
    const [{ source, standby }, written] = await unpackStandby(t, name);
    await Promise.all([source.start(TODAY, ['n1']), standby.start(TODAY, ['n1'])]);
    await checkRetries(source, written);
    await promote(standby);
    await checkRetries(standby, written);
  });
}
