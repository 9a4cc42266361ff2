import assert from 'node:assert/strict';
import fs from 'node:fs';
import { test } from 'node:test';
import { root } from '../../bench/runner/child.ts';
import { COMMANDS } from '../../bench/server/autocannon.ts';

test('the autocannon commands of docs/benchmarks.md are those that the benchmark runs', () => {
  const page = fs.readFileSync(`${root}/docs/benchmarks.md`, 'utf8');
  const shown = page.match(/(?<=^npx autocannon -c 64 ).*/gm)?.map((line) => line.replaceAll("'", '').split(' '));
  assert.deepEqual(
    shown,
    COMMANDS.map(({ flags, path }) => [...flags, `http://localhost:8080/api/v1/kv/${path}`]),
  );
});
