import assert from 'node:assert/strict';
import test from 'node:test';
import { generate, GENERATED_PAGES } from './generated.ts';
import { read } from './pages.ts';

for (const page of GENERATED_PAGES) {
  test(`${page} is what the code says`, async () => {
    assert.ok(read(page) === (await generate(page)), `${page} is stale: run \`npm run docs\``);
  });
}
