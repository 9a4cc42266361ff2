import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { run } from '../../../../src/cli/program.ts';
import { hashKey, type Key } from '../../../../src/database/commands/key.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import type { MemoryService } from '../../../database/service/memory-service.ts';
import { put, remove, type PutOptions } from '../../../../sim/writing.ts';
import { runCli, type Ran } from '../../run-cli.ts';

/** A node with the key "a", and its command line. */
class Node {
  readonly service: MemoryService;
  readonly #port: number;

  constructor(service: MemoryService, port: number) {
    this.service = service;
    this.#port = port;
  }

  static async start(t: TestContext): Promise<Node> {
    const { service, server } = await startServer(t);
    return new Node(service, server.port);
  }

  cairn(...commandLine: readonly string[]): Promise<Ran> {
    return runCli([...commandLine, ...this.endpoints]);
  }

  get endpoints(): readonly string[] {
    return ['--endpoints', `127.0.0.1:${this.#port}`];
  }

  async put(value: string, options: PutOptions = {}): Promise<number> {
    return (await put(this.service, 'a', value, options)).revision;
  }

  async remove(): Promise<number> {
    return (await remove(this.service, 'a')).revision;
  }
}

async function outcome(running: Promise<Ran>): Promise<[number, string]> {
  const { code, err } = await running;
  return [code, err];
}

function keyA({ partitionCount }: MemoryService): Key {
  return hashKey(Buffer.from('a'), partitionCount);
}

test('log prints the versions of a key, newest first, with time and revision', async (t) => {
  const node = await Node.start(t);
  const first = await node.put('{"n": 12345678901234567890}');
  const gone = await node.remove();
  const last = await node.put('text', { contentType: 'text/plain', ttlSeconds: 60 });
  const lines = (await node.cairn('log', 'a')).out.split('\n').map((line) => line.split(/ {2,}/));
  const time = '2025-01-01T00:00:00.001Z';
  assert.deepEqual(lines, [
    ['TIME', 'REVISION', 'EXPIRES', 'VALUE'],
    [time, String(last), '2025-01-01T00:01:00.001Z', '4 bytes of text/plain'],
    [time, String(gone), 'deleted'],
    [time, String(first), '{"n": 12345678901234567890}'],
    [''],
  ]);
  const json = await node.cairn('log', 'a', '-o', 'json');
  assert.equal(json.err, '');
  assert.deepEqual(json.out.split('\n').slice(1), [
    `{"key":"a","revision":${gone},"deleted":true,"time":"${time}"}`,
    `{"key":"a","value":{"n": 12345678901234567890},"revision":${first},"time":"${time}"}`,
    '',
  ]);
  assert.equal((await node.cairn('log', 'a', '-o', 'raw', '--limit', '1')).out, 'text\n');
  node.service.nowMs += 60_000;
  assert.match((await node.cairn('log', 'a')).out, / expired 2025-01-01T00:01:00.001Z /);
});

test('log says where the history begins, and ends with 3 for a key that was never there', async (t) => {
  const node = await Node.start(t);
  assert.deepEqual(await outcome(node.cairn('log', 'a')), [3, 'error: key_not_found: there was nothing under "a"\n']);
  await node.put('1');
  node.service.historyFloor = await node.put('2');
  const { code, err, out } = await node.cairn('log', 'a');
  assert.deepEqual([code, out.split('\n').length], [0, 3]);
  assert.equal(err, 'The history begins at 2025-01-01T00:00:00.001Z.\n');
  assert.match((await node.cairn('get', 'a', '--at', '5')).err, /history_gone: the history begins at 2025-01-01T/);
});

test('diff shows what the last write has changed, inside of what, and keeps every digit', async (t) => {
  const node = await Node.start(t);
  await node.put('{"z":1,"list":[1,2,3,4,5,6],"user":{"name":"Jo","n":12345678901234567890}}');
  await node.put('{"user":{"n":12345678901234567891,"name":"Jo"},"list":[1,2,3,4,5,6],"z":1}');
  const { code, out, err } = await node.cairn('diff', 'a');
  assert.deepEqual([code, err], [0, '']);
  assert.deepEqual(out.split('\n').slice(2), [
    '  {',
    '    …',
    '    ]',
    '    "user": {',
    '-     "n": 12345678901234567890',
    '+     "n": 12345678901234567891',
    '      "name": "Jo"',
    '    }',
    '    …',
    '',
  ]);
});

test('diff compares two moments, values that are no JSON, and deletes', async (t) => {
  const node = await Node.start(t);
  const first = await node.put('one\ntwo', { contentType: 'text/plain' });
  assert.match((await node.cairn('diff', 'a')).out, /^--- no key\n\+\+\+ .*\n\+ one\n\+ two\n$/);
  const second = await node.put('one\n\x1b2', { contentType: 'text/plain' });
  const gone = await node.remove();
  assert.match((await node.cairn('diff', 'a')).out, /\n\+\+\+ deleted .*\n- one\n- ·2\n$/, 'no control characters');
  const between = await node.cairn('diff', 'a', String(first), String(second));
  assert.match(between.out, /\n {2}one\n- two\n\+ ·2\n$/);
  assert.match((await node.cairn('diff', 'a', String(first))).out, /^--- .*\n\+\+\+ no key now\n/);
  const same = await node.cairn('diff', 'a', String(first), String(first));
  assert.deepEqual([same.code, same.out], [0, '']);
  assert.match(same.err, /^There is no difference/);
  for (const byte of [1, 2]) await node.put(String(byte), { contentType: 'image/png' });
  assert.match((await node.cairn('diff', 'a')).out, /\n- 1 bytes of image\/png, SHA-256 \w+\n\+ 1 bytes of/);
  await node.put('5', { contentType: 'text/plain' });
  const last = await node.put('5', { ttlSeconds: 60 });
  const retyped = /^--- .*\n\+\+\+ .* expires 2025-01-01T00:01.*\n- text\/plain\n\+ application\/json\n {2}5\n$/;
  assert.match((await node.cairn('diff', 'a')).out, retyped);
  node.service.historyFloor = last;
  assert.deepEqual((await outcome(node.cairn('diff', 'a')))[0], 3, 'what was before is gone');
  assert.deepEqual((await outcome(node.cairn('diff', 'a', 'yesterday')))[0], 2);
  assert.ok(gone > second);
});

test('diff is coloured on a terminal, unless NO_COLOR is set', async (t) => {
  const node = await Node.start(t);
  for (const value of ['1', '2']) await node.put(value);
  const printed = async (environment: Record<string, string>): Promise<string> => {
    const stdout = Object.assign(new PassThrough(), { isTTY: true });
    const terminal = { stdout, stderr: new PassThrough(), stdin: Readable.from([]), environment };
    assert.equal(await run(['diff', 'a', ...node.endpoints], terminal), 0);
    return text(stdout.end());
  };
  assert.ok((await printed({})).endsWith('\n\x1b[31m- 1\x1b[39m\n\x1b[32m+ 2\x1b[39m\n'));
  assert.match(await printed({ NO_COLOR: '1' }), /\n- 1\n\+ 2\n$/);
});

test('restore writes an old value again with its content type, says so, and does it once', async (t) => {
  const node = await Node.start(t);
  const first = await node.put('old', { contentType: 'text/plain' });
  await node.put('{}');
  await node.remove();
  const restored = await node.cairn('restore', 'a', '--at', String(first));
  assert.deepEqual([restored.code, restored.out], [0, `{"key":"a","revision":${first + 3}}\n`]);
  assert.match(restored.err, /^"a" has the value of 2025-.* again; there was no key\n$/);
  assert.match((await node.cairn('get', 'a')).out, /"valueBase64":"b2xk","contentType":"text\/plain"/);
  const again = await node.cairn('restore', 'a', '--at', String(first), '-o', 'raw');
  assert.deepEqual([again.out, /nothing was written/.test(again.err)], [`${first + 3}\n`, true]);
});

test('restore writes nothing if the key changes meanwhile', async (t) => {
  const node = await Node.start(t);
  const first = await node.put('1');
  await node.put('2');
  const { service } = node;
  const get = service.get.bind(service);
  service.blocked = true;
  service.get = async (key, options) => {
    const found = await get(key, options);
    if (options.at === 0) await node.put('3');
    return found;
  };
  assert.match(
    (await outcome(node.cairn('restore', 'a', '--at', String(first)))).join(),
    /^4,error: precondition_failed/,
  );
  assert.equal(Buffer.from((await get(keyA(service), { at: 0 }))!.value).toString(), '3');
});

test('restore of a moment without a key changes nothing, unless it is told to delete', async (t) => {
  const node = await Node.start(t);
  await node.put('1');
  const gone = await node.remove();
  assert.equal((await node.cairn('restore', 'a', '--at', String(gone), '--delete')).code, 3, 'there is no key now');
  await node.put('2');
  const refused = await node.cairn('restore', 'a', '--at', String(gone));
  assert.deepEqual([refused.code, refused.out], [3, '']);
  assert.match(refused.err, /nothing was changed.* pass --delete/);
  assert.equal((await node.cairn('get', 'a', '-o', 'raw')).out, '2\n');
  assert.equal((await node.cairn('restore', 'a', '--at', String(gone), '--delete')).code, 0);
  assert.equal((await node.cairn('get', 'a')).code, 3);
  assert.equal((await node.cairn('restore', 'a')).code, 2, 'without --at');
});

test('a restored value has the expiry that it had; if that has passed, somebody must say how long it lives', async (t) => {
  const node = await Node.start(t);
  const ahead = Date.now() + 3_600_000;
  const first = await node.put('1', { expiresAtMs: ahead });
  const second = await node.put('2', { ttlSeconds: 60 });
  await node.put('3');
  assert.match((await node.cairn('restore', 'a', '--at', String(first))).err, / again, and expires at 20/);
  assert.equal((await node.service.get(keyA(node.service), { at: 0 }))!.expiresAtMs, ahead);
  assert.match((await outcome(node.cairn('restore', 'a', '--at', String(second)))).join(), /^2,error: .*--ttl/);
  assert.equal((await node.cairn('restore', 'a', '--at', String(second), '--ttl', '0')).code, 0);
  assert.equal((await node.service.get(keyA(node.service), { at: 0 }))!.expiresAtMs, 0);
});
