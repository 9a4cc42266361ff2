// What one caller does must not cost the others. A real node can't be made to meet these moments.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CairnClient } from '../../../src/client/index.ts';
import { Models } from '../../../src/plugins/models/models.ts';
import type { Runtime } from '../../../src/plugins/models/runtime/runtime.ts';
import { sha256Of } from '../../../src/plugins/models/store/parts.ts';
import type { Caller } from '../../../src/plugins/models/model.ts';

const FILE = Uint8Array.of(1);
const STORED = { version: 1, upload: 'u', sha256: sha256Of(FILE), bytes: 1, inputs: [], outputs: [] };
const RUNTIME = { run: () => Promise.resolve([]) } as unknown as Runtime;

function callerOf(readPart: () => Promise<unknown>, signal = new AbortController().signal): Caller {
  const entry = { revision: 1, value: STORED };
  const cairn = { get: async () => entry, getMany: async () => [entry, entry, null], getRaw: readPart };
  return { cairn: cairn as unknown as CairnClient, signal };
}

test('a call that waits for the file that another caller reads does not get the error of that caller', async () => {
  const models = new Models(RUNTIME);
  const revoked = callerOf(() => new Promise((_, reject) => setImmediate(reject, new Error('revoked'))));
  const refused = assert.rejects(models.open(revoked, 'm', '1'), /revoked/);
  const other = callerOf(async () => ({ bytes: FILE }));
  assert.equal((await models.open(other, 'm', '1')).version, 1);
  await refused;
});

test('a call of many runs ends when its caller has gone', async () => {
  const leave = new AbortController();
  const caller = callerOf(async () => ({ bytes: FILE }), leave.signal);
  const model = await new Models(RUNTIME).open(caller, 'm', '1');
  await model.run(new Map());
  leave.abort();
  await assert.rejects(model.run(new Map()), { name: 'AbortError' });
});
