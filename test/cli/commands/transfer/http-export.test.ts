import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { startFixture } from '../../../server/api/http/http-fixture.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { runCli, type Ran } from '../../run-cli.ts';

/** Three items as the HTTP API streams them, each line with its line feed. */
async function exported(t: TestContext): Promise<string[]> {
  const { put, fetch } = await startFixture(t);
  await put('a', 1);
  await put('b', { n: [2] });
  await fetch('/api/v1/kv/c', { method: 'PUT', headers: { 'Content-Type': 'image/png' }, body: new Uint8Array([0]) });
  const response = await fetch('/api/v1/kv/range?prefix=', { headers: { Accept: 'application/x-ndjson' } });
  const lines = (await response.text()).split(/(?<=\n)/);
  assert.equal(lines.length, 4);
  return lines;
}

/** `cairn batch` on an empty node. */
async function importInto(t: TestContext, input: string, ...flags: string[]): Promise<Ran> {
  const { port } = (await startServer(t)).server;
  return await runCli(['batch', ...flags, '--endpoints', `127.0.0.1:${port}`], input);
}

test('an export of the HTTP API is imported as it is, also two in one input', async (t) => {
  const text = (await exported(t)).join('');
  for (const [input, written] of [
    [text, 3],
    [text + text, 6],
  ] as const) {
    const { code, out, err } = await importInto(t, input, '--whole-export');
    assert.deepEqual([code, out, err], [0, `{"written":${written},"failed":0}\n`, '']);
  }
});

test('an export that lacks lines or its end is told', async (t) => {
  const [a = '', b = '', c = '', end = ''] = await exported(t);
  const missing = await importInto(t, a + c + end);
  assert.deepEqual(
    [missing.code, missing.out, missing.err],
    [
      2,
      '{"written":2,"failed":0}\n',
      'error: line 3: the export should have 3 lines before this closing line, but has 2. 2 keys before it were written\n',
    ],
  );
  const cutOff = await importInto(t, a + b + c, '--whole-export');
  assert.deepEqual([cutOff.code, cutOff.out], [2, '{"written":3,"failed":0}\n']);
  assert.match(cutOff.err, /the export was cut off/);
  const second = await importInto(t, a + b + c + end + a, '--whole-export');
  assert.match(second.err, /the export was cut off/);
});

test('an export that ends with an error of the node says which', async (t) => {
  const end = '{"done":false,"error":{"detail":"a block is damaged","code":"corruption"}}\n';
  const { code, err } = await importInto(t, `{"key":"a","value":1,"revision":7}\n${end}`);
  assert.equal(code, 2);
  assert.match(err, /^error: line 2: the export is not complete: .*a block is damaged/);
});
