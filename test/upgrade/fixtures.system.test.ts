import { test } from 'node:test';
import { checkFixture, fixtureNames } from './fixtures.js';

for (const name of fixtureNames()) {
  test(`rule old-data-always-opens: the fixture ${name} opens whole`, (t) => checkFixture(t, name));
}
