import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { run } from '../../src/cli/program.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { runCli, type Ran } from './run-cli.ts';

/** A command that talks to the node on this port, unless it names another one. */
function cairn(port: number, commandLine: readonly string[], input: string | Uint8Array = ''): Promise<Ran> {
  const endpoints = commandLine.includes('--endpoints') ? [] : ['--endpoints', `127.0.0.1:${port}`];
  return runCli([...commandLine, ...endpoints], input);
}

async function node(t: TestContext): Promise<number> {
  return (await startServer(t)).server.port;
}

test('put, get and del print JSON to stdout and nothing to stderr', async (t) => {
  const port = await node(t);
  const put = await cairn(port, ['put', 'user:1', '{"n": 12345678901234567890}']);
  const { revision } = JSON.parse(put.out) as { revision: number };
  assert.deepEqual([put.code, put.err], [0, '']);
  const get = await cairn(port, ['get', 'user:1']);
  assert.equal(get.out, `{"key":"user:1","value":{"n": 12345678901234567890},"revision":${revision}}\n`);
  const del = await cairn(port, ['del', 'user:1']);
  assert.equal((JSON.parse(del.out) as { deleted: boolean }).deleted, true);
});

test('-o raw prints the value alone, -o table a table', async (t) => {
  const port = await node(t);
  await cairn(port, ['put', 'a', '[1,2]']);
  assert.equal((await cairn(port, ['get', 'a', '-o', 'raw'])).out, '[1,2]\n');
  assert.match((await cairn(port, ['get', 'a', '-o', 'table'])).out, /^KEY {2}REVISION .*VALUE\na {4}\d+ +\[1,2\]\n$/);
});

test('a value comes from standard input, as text, or as bytes with a content type', async (t) => {
  const port = await node(t);
  assert.equal((await cairn(port, ['put', 'a'], '{"from":"stdin"}')).code, 0);
  assert.equal((await cairn(port, ['get', 'a', '-o', 'raw'])).out, '{"from":"stdin"}\n');
  await cairn(port, ['put', 'b', '--string', 'say "hi"']);
  assert.equal((await cairn(port, ['get', 'b', '-o', 'raw'])).out, '"say \\"hi\\""\n');
  await cairn(port, ['put', 'c', '--content-type', 'text/plain', 'plain']);
  assert.equal((await cairn(port, ['get', 'c', '-o', 'raw'])).out, 'plain');
  assert.match((await cairn(port, ['get', 'c'])).out, /"valueBase64":"cGxhaW4=","contentType":"text\/plain"/);
});

test('patch changes members, keeps digits, and takes its patch from standard input too', async (t) => {
  const port = await node(t);
  await cairn(port, ['put', 'a', '{"n": 12345678901234567890, "old": 1}']);
  assert.match((await cairn(port, ['patch', 'a', '{"old":null,"m":1.50}'])).out, /^\{"key":"a","revision":\d+\}\n$/);
  const patched = await cairn(port, ['patch', 'a'], '[{"op":"add","path":"/x","value":2.0}]');
  assert.equal(patched.code, 0, patched.err);
  assert.equal((await cairn(port, ['get', 'a', '-o', 'raw'])).out, '{"n": 12345678901234567890,"m":1.50,"x":2.0}\n');
  const failed = await cairn(port, ['patch', 'a', '[{"op":"remove","path":"/none"}]']);
  assert.deepEqual([failed.code, failed.out], [1, '']);
  assert.match(failed.err, /patch_failed: .*\/none/);
  assert.equal((await cairn(port, ['patch', 'a', 'nonsense'])).code, 2);
});

test('exit codes tell not found, conflict, wrong usage and unavailable apart', async (t) => {
  const port = await node(t);
  await cairn(port, ['put', 'a', '1']);
  const codes = await Promise.all([
    cairn(port, ['get', 'nope']),
    cairn(port, ['patch', 'nope', '[]', '--ttl', '60']),
    cairn(port, ['put', 'a', '2', '--if-absent']),
    cairn(port, ['put', 'a', 'not json']),
    cairn(port, ['put', 'a', '1', '--ttl', '0']),
    cairn(port, ['get']),
    cairn(port, ['nosuch']),
    cairn(port, ['get', 'a', '-o', 'xml']),
    cairn(port, ['get', 'a', '--endpoints', 'nowhere']),
    cairn(1, ['get', 'a', '--endpoints', '127.0.0.1:1', '--timeout-ms', '300']),
  ]);
  assert.deepEqual(
    codes.map(({ code }) => code),
    [3, 3, 4, 2, 2, 2, 2, 2, 2, 6],
  );
  for (const { err, out } of codes) assert.ok(err !== '' && out === '', `${out}${err}`);
});

test('serve: an unknown option and a wrong value are wrong usage, wherever they stand', async (t) => {
  const file = join(temporaryDirectory(t), 'cairn.yaml');
  writeFileSync(file, 'http-prot: 8180\n');
  for (const [flags, environment, message] of [
    [['--http-port', '70000'], {}, '--http-port: expected an integer from 0 to 65535, found "70000"'],
    [['--http-port', '1', '--peer-port', '1'], {}, '--peer-port 1: --http-port has the same port'],
    [['--config', file], {}, `${file}: unknown option "http-prot"; did you mean "http-port"?`],
    [['--config', `${file}.none`], {}, `--config ${file}.none: ENOENT`],
    [[], { CAIRN_HTTP_PORT: 'http' }, 'CAIRN_HTTP_PORT: expected an integer from 0 to 65535, found "http"'],
  ] as const) {
    const { code, out, err } = await runCli(['serve', ...flags], '', environment);
    assert.deepEqual([code, out], [2, ''], err);
    assert.ok(err.startsWith(`error: ${message}`) && err.indexOf('\n') === err.length - 1, err);
  }
});

test('wrong usage is exit code 2 with what was expected, before anything is sent', async (t) => {
  const port = await node(t);
  for (const [commandLine, expected] of [
    [['get', ''], /expected a key of 1 to 4096 bytes/],
    [['get', '/2', '--key-base64'], /expected a key in base64, found "\/2"/],
    [['put', 'a', '1', '--if-absent', '--if-revision', '5'], /'--if-absent' cannot be used with option '--if-revision/],
    [['put', 'a', '1', '2'], /too many arguments/],
    [['put', 'caf\ufffd', '1'], /expected arguments in UTF-8, found "caf\ufffd"/],
    [['batch', '--batch-size', '0'], /expected a whole number from 1/],
    [['bench', '--http', 'localhost:8080'], /such as http:\/\/127.0.0.1:8080, found "localhost:8080"/],
  ] as const) {
    const { code, out, err } = await cairn(port, commandLine);
    assert.deepEqual([code, out], [2, ''], `${commandLine.join(' ')}: ${err}`);
    assert.match(err, expected);
  }
  for (const [commandLine, expected] of [
    [['node', 'weight', 'n1', 'x'], /expected a whole number from 1 to 100, found "x"/],
    [['cluster', 'status', '--management', 'n 1'], /expected host:port of a management port, found "n 1"/],
    [['doctor', '--ports', '80,x'], /expected a whole number from 0 to 65535, found "x"/],
  ] as const) {
    const { code, err } = await runCli(commandLine);
    assert.equal(code, 2, err);
    assert.match(err, expected);
  }
  assert.equal((await cairn(port, ['range'])).out, '');
});

test('options may stand in front of the command', async (t) => {
  const endpoints = ['--endpoints', `127.0.0.1:${await node(t)}`];
  assert.equal((await runCli([...endpoints, '-o', 'raw', 'put', 'a', '--', '-5'])).code, 0);
  assert.equal((await runCli(['-o', 'raw', 'get', ...endpoints, 'a'])).out, '-5\n');
  assert.match((await runCli(['--help', 'get'])).out, /^Usage: cairn get /);
});

test('bytes are printed and stored as they are', async (t) => {
  const port = await node(t);
  const bytes = Buffer.from([0xff, 0x00, 0x0a]);
  assert.match((await cairn(port, ['put', 'a', '--string'], bytes)).err, /expected UTF-8.*Use --content-type/);
  const put = await cairn(port, ['put', '/w==', '--key-base64', '--content-type', 'image/png'], bytes);
  assert.match(put.out, /^\{"keyBase64":"\/w==","revision":\d+\}\n$/);
  assert.match((await cairn(port, ['get', '/w==', '--key-base64'])).out, /"keyBase64":"\/w==","valueBase64":"\/wAK"/);
  const raw = await cairn(port, ['range', '-o', 'raw']);
  assert.equal(raw.out, '/wAK (base64)\n', 'the line feed would begin a row');
  assert.deepEqual((await cairn(port, ['get', '/w==', '--key-base64', '-o', 'raw'])).bytes, bytes);
  assert.match((await cairn(port, ['range', '-o', 'table'])).out, /^\/w== \(base64\) +\d+ +3 bytes of image\/png$/m);
});

test('range prints one object a line in the order of the keys, and batch takes that as its input', async (t) => {
  const port = await node(t);
  const lines = Array.from({ length: 20 }, (_, i) => `{"key":"k${String(i).padStart(2, '0')}","value":${i}}`);
  const batch = await cairn(port, ['batch', '--batch-size', '7'], lines.join('\n'));
  assert.deepEqual([batch.code, batch.out], [0, '{"written":20,"failed":0}\n']);
  const range = await cairn(port, ['range', 'k']);
  assert.deepEqual(
    range.out
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { value: number }).value),
    lines.map((_, i) => i),
  );
  const copy = await node(t);
  await cairn(copy, ['batch'], range.out);
  assert.equal((await cairn(copy, ['range', '-o', 'raw'])).out, lines.map((_, i) => `${i}\n`).join(''));
  assert.equal(
    (await cairn(port, ['range', 'k1', '--reverse', '--limit', '2', '--keys-only', '-o', 'raw'])).out,
    'k19\nk18\n',
  );
  assert.match(
    (await cairn(port, ['range', 'k0', '--limit', '1', '-o', 'table'])).out,
    /^KEY {2}REVISION {2}VALUE\nk00/,
  );
});

test('batch keeps every digit, takes deletes, and names the line of a mistake', async (t) => {
  const port = await node(t);
  await cairn(
    port,
    ['batch'],
    '{"key":"a","value":0.1234567890123456789}\n\n{"delete":"b"}\n{"keyBase64":"/w==","valueBase64":"AAE="}\n',
  );
  assert.equal((await cairn(port, ['get', 'a', '-o', 'raw'])).out, '0.1234567890123456789\n');
  const wrong = await cairn(port, ['batch'], '{"key":"a","value":1}\n{"key":"a"}\n');
  assert.equal(wrong.code, 2);
  assert.match(wrong.err, /line 2/);
  const refused = await cairn(port, ['batch'], '{"key":"a","value":1}\n{"key":"","value":1}\n');
  assert.deepEqual([refused.code, refused.out], [1, '{"written":1,"failed":1}\n']);
  assert.match(refused.err, /line 2: invalid_key/);
});

test('touch renews an expiry, and get --ttl shows how long a key still lives', async (t) => {
  const port = await node(t);
  await cairn(port, ['put', 'a', '{"n": 1}', '--ttl', '100']);
  assert.match((await cairn(port, ['touch', 'a', '--ttl', '1000000000'])).out, /^\{"key":"a","revision":\d+\}\n$/);
  const seconds = Number((await cairn(port, ['get', 'a', '--ttl', '-o', 'raw'])).out);
  // For this node it is always the first of January 2025.
  const expected = 1e9 - (Date.now() - Date.UTC(2025, 0, 1)) / 1000;
  assert.ok(Math.abs(seconds - expected) < 60, String(seconds));
  assert.match(
    (await cairn(port, ['get', 'a', '--ttl'])).out,
    /^\{"key":"a","ttl":\d+,"expiresAt":"2.*Z","revision":\d+\}\n$/,
  );
  assert.match((await cairn(port, ['get', 'a', '--ttl', '-o', 'table'])).out, /^KEY +TTL +EXPIRES\na +\d+ +2.*Z\n$/);
  await cairn(port, ['touch', 'a', '--ttl', '0']);
  assert.equal((await cairn(port, ['get', 'a', '--ttl', '-o', 'raw'])).out, '0\n');
  assert.equal((await cairn(port, ['get', 'a', '-o', 'raw'])).out, '{"n": 1}\n');
  assert.deepEqual(
    [(await cairn(port, ['touch', 'b', '--ttl', '5'])).code, (await cairn(port, ['touch', 'a'])).code],
    [3, 2],
  );
  assert.equal((await cairn(port, ['get', 'a', '--ttl', '--at', '5m'])).code, 2);
  const wrong = await cairn(port, ['touch', 'a', '--ttl', '-1']);
  assert.match(wrong.err, /expected 0 for never, or a duration, such as .*; found "-1"/);
});

test('ls lists keys and groups of keys', async (t) => {
  const port = await node(t);
  for (const key of ['a', 'p/1/x', 'p/1/y', 'p/2']) await cairn(port, ['put', key, '1']);
  assert.equal((await cairn(port, ['ls'])).out, 'a\np/\n');
  assert.equal((await cairn(port, ['ls', 'p/'])).out, 'p/1/\np/2\n');
  assert.equal((await cairn(port, ['ls', 'p/', '--reverse', '--limit', '1'])).out, 'p/2\n');
  assert.match((await cairn(port, ['ls', '-o', 'json'])).out, /^\{"key":"a","revision":\d+\}\n\{"prefix":"p\/"\}\n$/);
  assert.match((await cairn(port, ['ls', '-o', 'table'])).out, /^KEY +REVISION\na +\d+\np\/\n$/);
  assert.equal((await cairn(port, ['ls', '--delimiter', ''])).code, 2);
});

test('ls prints control characters of keys to a pipe, and dots to a terminal', async (t) => {
  const port = await node(t);
  const key = 'a\x1b]0;title\x07';
  await cairn(port, ['put', key, '1']);
  assert.equal((await cairn(port, ['ls'])).out, `${key}\n`);
  const stdout = Object.assign(new PassThrough(), { isTTY: true });
  const terminal = { stdout, stderr: new PassThrough(), stdin: Readable.from([]), environment: {} };
  assert.equal(await run(['ls', '--endpoints', `127.0.0.1:${port}`], terminal), 0);
  assert.equal(String(stdout.read()), 'a·]0;title·\n');
});

test('count prints a number, and with -o json when it was right', async (t) => {
  const port = await node(t);
  assert.equal((await cairn(port, ['count'])).out, '0\n');
  const { revision } = JSON.parse((await cairn(port, ['put', 'a:1', '1'])).out) as { revision: number };
  for (const key of ['a:2', 'b:1']) await cairn(port, ['put', key, '1']);
  assert.equal((await cairn(port, ['count', 'a:'])).out, '2\n');
  assert.equal((await cairn(port, ['count', '--start-key', 'a:2'])).out, '2\n');
  assert.equal((await cairn(port, ['count', 'a:', '--start-key', ''])).out, (await cairn(port, ['count', 'a:'])).out);
  for (const command of ['range', 'count', 'export']) {
    for (const endKey of ['', 'a:1']) {
      const { code, out, err } = await cairn(port, [command, '--start-key', 'a:2', '--end-key', endKey]);
      assert.deepEqual([code, out], [2, '']);
      assert.match(err, endKey === '' ? /--end-key: .*leave the end key out/ : /--end-key: .*lower bound/);
    }
  }
  const then = await cairn(port, ['count', '--at', String(revision), '-o', 'json']);
  assert.equal(then.out, `{"count":1,"revision":${revision}}\n`);
  assert.match((await cairn(port, ['count', '-o', 'table'])).out, /^COUNT +REVISION\n3 +\d+\n$/);
});

test('help teaches with examples, for the program and for each command', async () => {
  for (const command of [
    [],
    ['serve'],
    ['playground'],
    ['get'],
    ['put'],
    ['touch'],
    ['del'],
    ['range'],
    ['ls'],
    ['count'],
    ['batch'],
    ['txn'],
    ['bench'],
    ['doctor'],
  ]) {
    const { code, out } = await runCli([...command, '--help']);
    assert.equal(code, 0);
    assert.match(out, /Examples:\n {2}cairn|Examples:\n {2}\S+/, command.join(' '));
  }
});

test('bench prints its rate and latencies for a closed and an open loop', async (t) => {
  const port = await node(t);
  for (const loop of [[], ['--rate', '500']]) {
    const { code, out } = await cairn(port, [
      'bench',
      '--seconds',
      '0.2',
      '--keys',
      '10',
      '--connections',
      '2',
      ...loop,
    ]);
    const result = JSON.parse(out) as { requests: number; errors: number; p99Ms: number };
    assert.deepEqual([code, result.errors], [0, 0]);
    assert.ok(result.requests > 0 && result.p99Ms > 0);
  }
});

test('bench --http sends one request at a time on each connection', async (t) => {
  // Longer than the load, so that each worker sends one request.
  const answerMs = 200;
  const server = createServer((request, response) => {
    request.resume();
    setTimeout(() => response.end('{}'), answerMs);
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { out, err } = await runCli(['bench', '--http', url, '--op', 'put', '--connections', '2', '--seconds', '0.1']);
  assert.equal((JSON.parse(out) as { requests: number }).requests, 2, err);
});

test('doctor reports each check and leaves nothing behind', async (t) => {
  const port = await node(t);
  const { out } = await runCli([
    'doctor',
    '-o',
    'json',
    '--syncs',
    '3',
    '--data-dir',
    '/tmp/cairn-doctor-absent',
    '--ports',
    String(port),
  ]);
  const findings = JSON.parse(out) as { check: string; status: string; detail: string }[];
  const of = (check: string) => findings.find((finding) => finding.check === check)!;
  assert.match(of('synced write').detail, /p50 .* ms, p99 .* ms/);
  assert.equal(of('node').status, 'ok');
  assert.equal(of(`port ${port}`).status, 'warn');
});

test('an error in JSON mentions shell quoting only if the JSON is an argument', async (t) => {
  const port = await node(t);
  for (const command of ['put', 'patch']) {
    assert.match((await cairn(port, [command, 'a', '{name:Ann}'])).err, /is not JSON.*put JSON in single quotes/);
    assert.match((await cairn(port, [command, 'a'], Buffer.from('{name:Ann}'))).err, /is not JSON(?!.*single quotes)/);
  }
});

test('an error of usage repeats no rejected value, which may be a password', async () => {
  for (const [words, expected] of [
    [['user', 'password', 'bob', 'hunter2'], /^error: too many arguments for 'password'\. .* but got 2\.\n/],
    [['user', 'password', 'bob', "--secret=a'b=hunter2"], /^error: unknown option '--secret'\n/],
  ] as const) {
    const { code, err } = await runCli([...words]);
    assert.equal(code, 2);
    assert.match(err, expected);
    assert.doesNotMatch(err, /hunter2/);
  }
});
