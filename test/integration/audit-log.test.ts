import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.js';
import { LogLines } from '../server/api/log-lines.js';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.js';
import { refusal, startInProcess } from './node-in-process.js';
import { startServer } from './server-process.js';

const PASSWORD = 'correct horse battery';

/** Makes the first administrator, as `cairn init` does. */
async function makeAdministrator(dataDir: string, managementPort: number): Promise<string> {
  const token = readFileSync(join(dataDir, 'admin-token'), 'utf8').trim();
  const answer = await fetch(`http://127.0.0.1:${managementPort}/api/v1/auth/init`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${token}` },
    body: JSON.stringify({ user: 'root', password: PASSWORD }),
  });
  assert.ok(answer.ok, await answer.text());
  return token;
}

test('the audit log has every request without its secrets, and goes on in a new file after SIGHUP', async (t) => {
  const directory = temporaryDirectory(t);
  const [dataDir, file] = [join(directory, 'data'), join(directory, 'audit.log')];
  // As after a power cut.
  writeFileSync(file, '{"half a li', { mode: 0o600 });
  const server = await startServer(dataDir, [...SMALL, '--audit-log', file]);
  afterwards(t, () => server.stop('SIGKILL'));
  const token = await makeAdministrator(dataDir, server.managementPort);
  const put = async (key: string): Promise<void> => {
    const answer = await fetch(`${server.url}/api/v1/kv/${key}`, { method: 'PUT', body: '{"value":"hidden value"}' });
    assert.equal(answer.status, 200);
  };
  await put('first');
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.clientPort}`] });
  await client.put('second', 'hidden value');
  await client.close();
  await until('both are in the file', () => /"key":"first"[^]*"key":"second"/.test(readFileSync(file, 'utf8')));

  renameSync(file, `${file}.1`);
  server.child.kill('SIGHUP');
  await until('the new file', () => existsSync(file));
  await put('third');
  assert.equal(await server.stop('SIGTERM'), 0, server.errorOutput());

  assert.equal(statSync(file).mode & 0o777, 0o600);
  const [before, after] = [readFileSync(`${file}.1`, 'utf8'), readFileSync(file, 'utf8')];
  const lines = [...before.split('\n').slice(1, -1), ...after.split('\n').slice(0, -1)];
  const parsed = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  assert.ok(parsed.every(({ time, node }) => typeof time === 'string' && node === 'n1'));
  const keys = parsed.flatMap(({ key }) => (typeof key === 'string' ? [key] : []));
  assert.deepEqual(keys, ['first', 'second', 'third']);
  assert.match(after, /"key":"third"/);
  const { what, change, name, address } = parsed.find((line) => 'change' in line)!;
  assert.deepEqual([what, change, name, address], ['access changed', 'first administrator made', 'root', '127.0.0.1']);
  const all = before + after + server.lines.join('\n');
  for (const secret of [token, PASSWORD, 'hidden value']) assert.ok(!all.includes(secret), secret);
  assert.doesNotMatch(server.lines.join('\n'), /access changed/);
});

test('without an audit log, changes of rights are in the log of the node', async (t) => {
  const dataDir = temporaryDirectory(t);
  const logger = new LogLines();
  const node = await startInProcess(dataDir, SMALL, logger);
  afterwards(t, () => node.stop());
  const token = await makeAdministrator(dataDir, node.managementPort);
  const [line, ...others] = logger.of('access changed');
  const { requestId, ...rest } = line!;
  assert.equal(typeof requestId, 'string');
  const by = { user: null, address: '127.0.0.1', outcome: 'ok' };
  assert.deepEqual(rest, { ...by, change: 'first administrator made', name: 'root' });
  assert.deepEqual(others, []);
  const all = JSON.stringify(logger.all);
  assert.ok(!all.includes(PASSWORD) && !all.includes(token) && !all.includes('$argon2'));
});

test('a node does not start if it can not write the audit log, and leaves the data directory alone', async (t) => {
  const directory = temporaryDirectory(t);
  const dataDir = join(directory, 'data');
  mkdirSync(join(directory, 'folder'));
  const missing = join(directory, 'missing', 'audit.log');
  assert.match(
    await refusal(dataDir, ['--audit-log', missing]),
    /^--audit-log .*missing\/audit\.log: cannot open the file for writing: ENOENT/,
  );
  assert.match(await refusal(dataDir, ['--audit-log', join(directory, 'folder')]), /for writing: EISDIR/);
  assert.equal(existsSync(dataDir), false);
});
