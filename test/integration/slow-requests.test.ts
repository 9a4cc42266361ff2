import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { LogLines } from '../server/api/log-lines.ts';
import { afterwards, SMALL, temporaryDirectory } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

/** No machine writes so many keys within a millisecond. */
const KEYS = Array.from({ length: 5000 }, (_, i) => `secret:${i}`);

test('a node logs slow requests of all its ports, and none when told so', async (t) => {
  for (const [flag, expected] of [
    ['1', ['http batch', 'http management', 'tcp batch']],
    ['0', []],
  ] as const) {
    const logger = new LogLines();
    const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--slow-request-ms', flag], logger);
    afterwards(t, () => node.stop());
    const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
    afterwards(t, () => client.close());
    await client.batch(KEYS.map((key) => ({ put: key, value: 1 })));
    const body = JSON.stringify(Object.fromEntries(KEYS.map((key) => [key, 2])));
    const batch = await fetch(`http://127.0.0.1:${node.httpPort}/api/v1/kv/batch`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body,
    });
    assert.equal(batch.status, 200);
    await fetch(`http://127.0.0.1:${node.managementPort}/api/v1/compact`, { method: 'POST' });
    const lines = logger.of('slow request');
    const kinds = new Set(lines.map(({ protocol, route, kind }) => `${String(protocol)} ${String(route ?? kind)}`));
    for (const kind of expected) assert.ok(kinds.has(kind), `${kind}: ${JSON.stringify(lines)}`);
    if (flag === '0') assert.deepEqual(lines, []);
    assert.doesNotMatch(JSON.stringify(lines), /secret/);
  }
});
