import assert from 'node:assert/strict';
import fs from 'node:fs';
import { constants } from 'node:os';
import { test } from 'node:test';
import { getSystemErrorName } from 'node:util';
import { errorCodeOf } from '../../../src/platform/disk/error-code.ts';

const SOURCE = new URL('../../../src/', import.meta.url);

test('the source compares only those system error codes that Node.js or errorCodeOf really reports', () => {
  const unreported = Object.entries(constants.errno).filter(([name, errno]) => getSystemErrorName(-errno) !== name);
  const files = (fs.readdirSync(SOURCE, { recursive: true }) as string[]).filter((file) => file.endsWith('.ts'));
  assert.ok(files.length > 0 && unreported.length > 0);
  for (const file of files) {
    const text = fs.readFileSync(new URL(file, SOURCE), 'utf8');
    for (const [name, errno] of unreported.filter(([each]) => new RegExp(`\\b${each}\\b`).test(text))) {
      assert.match(text, /errorCodeOf/, `${file} uses ${name}`);
      assert.equal(errorCodeOf(Object.assign(new Error(), { code: getSystemErrorName(-errno), errno: -errno })), name);
    }
  }
});
