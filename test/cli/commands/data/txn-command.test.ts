import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { startServer } from '../../../server/api/binary/harness.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { runCli, type Ran } from '../../run-cli.ts';

type Cairn = (commandLine: readonly string[], input?: string) => Promise<Ran>;

async function node(t: TestContext): Promise<Cairn> {
  const { port } = (await startServer(t)).server;
  return (commandLine, input) => runCli([...commandLine, '--endpoints', `127.0.0.1:${port}`], input);
}

const EACH_KIND = `{
  "compare": [{"key": "a", "exists": false}, {"key": "a", "target": "revision", "op": "<", "value": 5}],
  "success": [
    {"op": "put", "key": "a", "value": {"n": 12345678901234567890}, "ttl": 60},
    {"op": "patch", "key": "a", "patch": {"m": 1.50}},
    {"op": "touch", "key": "a", "ttl": 0},
    {"op": "get", "key": "a"},
    {"op": "increment", "key": "a", "path": "/new", "by": 7},
    {"op": "delete", "key": "none"},
    {"op": "get", "key": "none"}
  ]
}`;

test('txn takes and prints the same JSON as the HTTP API, from a file or standard input', async (t) => {
  const cairn = await node(t);
  const file = join(temporaryDirectory(t), 'txn.json');
  writeFileSync(file, EACH_KIND);
  const { code, out, err } = await cairn(['txn', file]);
  assert.deepEqual([code, err], [0, '']);
  const { revision } = JSON.parse(out) as { revision: number };
  const value = '{"n": 12345678901234567890,"m": 1.50}';
  const written = `{"revision":${revision}}`;
  const results = [
    ...[written, written, written, `{"value":${value},"revision":${revision}}`, `{"value":7,"revision":${revision}}`],
    ...[`{"deleted":false,"revision":${revision}}`, 'null'],
  ];
  assert.equal(out, `{"succeeded":true,"revision":${revision},"results":[${results.join(',')}]}\n`);
  const again = await cairn(['txn', '-'], EACH_KIND);
  assert.equal(again.out, `{"succeeded":false,"revision":${revision},"results":[],"failedCompare":0}\n`);
});

test('when a comparison does not hold, txn prints what "failure" gave and ends with exit code 4', async (t) => {
  const cairn = await node(t);
  await cairn(['put', 'a', '5']);
  const compare = '[{"key":"a","target":"value","op":">=","value":30}]';
  const { code, out, err } = await cairn(['txn'], `{"compare":${compare},"failure":[{"op":"get","key":"a"}]}`);
  assert.equal(code, 4);
  assert.match(
    out,
    /^\{"succeeded":false,"revision":\d+,"results":\[\{"value":5,"revision":\d+\}\],"failedCompare":0\}\n$/,
  );
  assert.equal(err, 'a comparison was false, so the "failure" operations were executed: compare[0], on the key a\n');
});

test('txn -o raw prints a line for each operation, -o table a row', async (t) => {
  const cairn = await node(t);
  await cairn(['put', 'a', '[1, 2]']);
  const operations = ['{"op":"get","key":"a"}', '{"op":"get","key":"none"}', '{"op":"delete","key":"none"}'];
  const txn = `{"success":[${operations.join(',')}]}`;
  assert.equal((await cairn(['txn', '-o', 'raw'], txn)).out, '[1, 2]\n\nfalse\n');
  const rows = (await cairn(['txn', '-o', 'table'], txn)).out.split('\n').map((row) => row.split(/ {2,}/));
  assert.deepEqual(
    rows.map((row) => [row[0], row[1], row.at(-1)]),
    [
      ['OPERATION', 'KEY', 'RESULT'],
      ['get', 'a', '[1, 2]'],
      ['get', 'none', 'nothing'],
      ['delete', 'none', 'nothing to delete'],
      ['', undefined, ''],
    ],
  );
});

test('txn executes operators in an update, and not in a patch', async (t) => {
  const cairn = await node(t);
  const txnOf = (op: string, more = {}): string =>
    JSON.stringify({ success: [{ op, key: 'a', [op]: { $inc: { n: 1 } }, ...more }] });
  assert.match((await cairn(['txn', '-o', 'table'], txnOf('update', { upsert: true }))).out, /^update +a /m);
  assert.match((await cairn(['txn'], txnOf('patch'))).err, /use update/);
  assert.match((await cairn(['txn'], txnOf('patch', { upsert: false }))).err, /only an update takes upsert/);
  assert.equal((await cairn(['get', 'a', '-o', 'raw'])).out, '{"n":1}\n');
});

test('a wrong transaction is named before anything is sent, and one that is refused by the node too', async (t) => {
  const cairn = await node(t);
  await cairn(['put', 'text', '"b"']);
  for (const [input, code, message] of [
    ['{"success":[{"op":"put","key":"a"}]}', 2, /^error: success\[0\]: expected a put with .* found no "value"/],
    ['', 2, /^error: expected \{"compare".*found the end of the text/],
    ['{"success":[{"op":"increment","key":"text"}]}', 1, /^error: patch_failed: success\[0\]: .*found "b"/],
    ['{"success":[{"op":"touch","key":"none","ttl":5}]}', 3, /^error: key_not_found: success\[0\]: /],
  ] as const) {
    const ran = await cairn(['txn'], input);
    assert.deepEqual([ran.code, ran.out], [code, ''], ran.err);
    assert.match(ran.err, message);
  }
});
