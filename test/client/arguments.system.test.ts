import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { startServer } from '../server/api/binary/harness.ts';
import type { CallReport } from './hostile-calls.ts';

const HOSTILE_CALLS = fileURLToPath(new URL('./hostile-calls.ts', import.meta.url));

test('whatever a method is given, its promise is rejected and nothing else happens to the process', async (t) => {
  const { server, service } = await startServer(t);
  // Rejects when the program ends with another code than 0, as after an error outside of a promise.
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [HOSTILE_CALLS, String(server.port)], {
    maxBuffer: 64 << 20,
    timeout: 120_000,
  });
  assert.equal(stderr, '');
  const reports = JSON.parse(stdout) as CallReport[];
  assert.ok(reports.length > 1000);
  assert.deepEqual(
    reports.filter(({ outcome }) => outcome !== 'rejected'),
    [],
  );
  assert.equal(service.tryGet(Buffer.from('a'), 0, 1), 'absent', 'nothing was stored');
  const told = reports.filter(
    ({ error }) =>
      !/expected .*found|not a valid path|is required|cannot be combined|transaction is empty|thrown by the argument/.test(
        error,
      ),
  );
  assert.deepEqual([...new Set(told.map(({ error }) => error))], ['UnavailableError: the client was closed']);
});
