// Each hint is emitted once in a process, so these tests need their own process.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnClient } from '../../src/client/index.js';
import { runCli } from '../cli/run-cli.js';
import { startServer } from '../server/api/binary/harness.js';
import { startFixture } from '../server/api/http/http-fixture.js';

const SWAPPED = /start key is above its end key/;
const OPERATOR = /\$set looks like an update operator/;

async function start(t: TestContext): Promise<{ cairn: CairnClient; endpoint: string; warnings: () => string[] }> {
  const endpoint = `127.0.0.1:${(await startServer(t)).server.port}`;
  const cairn = new CairnClient({ endpoints: [endpoint], strict: true });
  t.after(() => cairn.close());
  const { mock } = t.mock.method(process, 'emitWarning', () => undefined);
  return { cairn, endpoint, warnings: () => mock.calls.map((call) => String(call.arguments[0])) };
}

test('the command prints its own warnings, and its client emits none', async (t) => {
  const { endpoint, warnings } = await start(t);
  for (const command of ['range', 'count', 'export']) {
    const { code, err } = await runCli([command, '--start-key', 'b', '--end-key', 'a', '--endpoints', endpoint]);
    assert.deepEqual([code, SWAPPED.test(err)], [0, true]);
  }
  assert.match((await runCli(['patch', 'k', '{"$set":1}', '--endpoints', endpoint])).err, OPERATOR);
  assert.deepEqual(warnings(), []);
});

test('a strict client applies a patch with an update operator, and warns once', async (t) => {
  const { cairn, warnings } = await start(t);
  await cairn.patch('k', { at: { $date: 1.5 }, list: [{ $set: 1 }] });
  assert.deepEqual(warnings(), []);
  await cairn.patch('new', { $set: { a: 1 } });
  await cairn.txn({ success: [{ patch: 'new', changes: { $inc: 1 } }] });
  assert.deepEqual((await cairn.get('new'))!.value, { $set: { a: 1 }, $inc: 1 });
  assert.deepEqual(
    warnings().map((warning) => OPERATOR.test(warning)),
    [true],
  );
});

test('a range with swapped bounds is empty with a warning, and another empty range has none', async (t) => {
  const { cairn, warnings } = await start(t);
  await cairn.count({ startKey: 'a', endKey: 'a' });
  await cairn.count({ prefix: 'a', startKey: 'b' });
  assert.deepEqual(warnings(), []);
  assert.equal((await cairn.range({ startKey: 'b', endKey: 'a', reverse: true }).next()).done, true);
  assert.match(warnings().join(), SWAPPED);
});

test('HTTP responses have a hint for both mistakes', async (t) => {
  const { fetch } = await startFixture(t);
  const hintOf = async (path: string, init?: RequestInit): Promise<string> =>
    ((await (await fetch(`/api/v1/kv/${path}`, init)).json()) as { hint?: string }).hint ?? '';
  for (const more of ['reverse=true', 'count=true', 'download=true']) {
    assert.match(await hintOf(`range?startKey=b&endKey=a&${more}`), SWAPPED);
    assert.equal(await hintOf(`range?prefix=a&startKey=b&${more}`), '');
  }
  const patch = { method: 'PATCH', headers: { 'content-type': 'application/merge-patch+json' }, body: '{"$set":1}' };
  assert.match(await hintOf('k', patch), OPERATOR);
  const body = '{"success":[{"op":"patch","key":"k","patch":{"$set":1}}]}';
  assert.match(
    await hintOf('txn', { method: 'POST', headers: { 'content-type': 'application/json' }, body }),
    OPERATOR,
  );
});
