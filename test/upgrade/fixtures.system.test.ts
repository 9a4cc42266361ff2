import { describe, test } from 'node:test';
import { checkFixture, fixtureNames } from './fixtures.js';

// A node waits for its feed, its edge and its restore, so two fixtures run side by side.
describe('fixtures of one node', { concurrency: 2 }, () => {
  for (const name of fixtureNames()) {
    test(`rule old-data-always-opens: the fixture ${name} opens whole`, (t) => checkFixture(t, name));
  }
});
