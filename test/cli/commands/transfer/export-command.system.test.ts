import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { gunzipSync, gzipSync } from 'node:zlib';
import { CairnError } from '../../../../src/base/errors.ts';
import {
  decodeRequest,
  DEFAULT_MAX_FRAME_BYTES,
  encodeRequestFrame,
} from '../../../../src/encoding/codec/client-protocol.ts';
import { FrameSplitter } from '../../../../src/encoding/codec/frame.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import type { MemoryService } from '../../../database/service/memory-service.ts';
import { CAIRN } from '../../built-command.ts';
import { runCli, type Ran } from '../../run-cli.ts';

interface Node {
  readonly service: MemoryService;
  readonly cairn: (commandLine: readonly string[], input?: string | Uint8Array) => Promise<Ran>;
}

async function node(t: TestContext): Promise<Node> {
  const { server, service } = await startServer(t);
  return { service, cairn: (words, input) => runCli([...words, '--endpoints', `127.0.0.1:${server.port}`], input) };
}

const LINES = [
  '{"key":"a","value":{"n": 12345678901234567890}}',
  '{"key":"b","valueBase64":"/9j/AAE=","contentType":"image/jpeg","expiresAt":"2090-01-31T12:00:00.123Z"}',
  '{"keyBase64":"//4A","value":null}',
].map((line) => `${line}\n`);

async function contentOf({ cairn }: Node): Promise<string> {
  return (await cairn(['range'])).out.replaceAll(/,"revision":\d+/g, '');
}

test('an export is imported again, as a file, compressed, and through a pipe', async (t) => {
  const from = await node(t);
  await from.cairn(['batch'], LINES.join(''));
  const directory = temporaryDirectory(t);
  const [plain, packed] = [path.join(directory, 'all.ndjson'), path.join(directory, 'all.ndjson.gz')];
  const piped = await from.cairn(['export']);
  assert.equal(piped.code, 0, piped.err);
  assert.match(piped.out, /\n\{"done":true,"count":3\}\n$/);
  for (const file of [plain, packed]) {
    const { code, out, err } = await from.cairn(['export', '--output', file]);
    assert.deepEqual([code, out, err], [0, '', `3 keys are in ${file}\n`]);
  }
  assert.equal(readFileSync(plain, 'utf8'), piped.out);
  assert.equal(gunzipSync(readFileSync(packed)).toString(), piped.out);
  const packedPipe = (await from.cairn(['export', '--gzip'])).bytes;
  assert.equal(gunzipSync(packedPipe).toString(), piped.out);
  for (const [words, input] of [[[plain]], [[packed]], [[], piped.out], [[], packedPipe]] as const) {
    const to = await node(t);
    const { code, out, err } = await to.cairn(['import', ...words], input);
    assert.deepEqual([code, out, err], [0, '{"written":3,"failed":0}\n', '']);
    assert.equal(await contentOf(to), LINES.join(''));
  }
});

test('a prefix is exported alone', async (t) => {
  const { cairn } = await node(t);
  await cairn(['batch'], '{"key":"a:1","value":1}\n{"key":"b:1","value":2}\n');
  assert.match(
    (await cairn(['export', 'b:'])).out,
    /^\{"key":"b:1","value":2,"revision":\d+\}\n\{"done":true,"count":1\}\n$/,
  );
});

test('a file that was cut off is told, and accepted with --partial', async (t) => {
  const { cairn } = await node(t);
  const part = LINES.join('').replaceAll('}\n', ',"revision":7}\n');
  const cut = await cairn(['import'], part);
  assert.deepEqual([cut.code, cut.out], [2, '{"written":3,"failed":0}\n']);
  assert.match(cut.err, /the export was cut off/);
  assert.equal((await cairn(['import', '--partial'], part)).code, 0);
  const packed = gzipSync(`${LINES.join('')}{"done":true,"count":3}\n`);
  const { code, err } = await cairn(['import'], packed.subarray(0, -12));
  assert.equal(code, 2);
  assert.match(err, /standard input is damaged or was cut off: unexpected end of file/);
});

test('an import that has stopped names the line to go on from', async (t) => {
  const { cairn, service } = await node(t);
  const lines = Array.from({ length: 10 }, (_, i) => `{"key":"k${i}","value":${i}}\n`);
  const input = `${lines.join('')}{"done":true,"count":10}\n`;
  const write = service.write.bind(service);
  service.write = (command, done) => {
    const isLate = command.kind === 'batch' && command.operations.some(({ key }) => key.bytes.at(-1) === 0x36);
    if (isLate) done(new CairnError('unavailable', 'no leader'));
    else write(command, done);
  };
  const words = ['import', '--batch-size', '2', '--parallel', '1', '--timeout-ms', '1000'];
  const stopped = await cairn(words, input);
  service.write = write;
  assert.equal(stopped.code, 6, stopped.err);
  assert.match(stopped.err, /Or continue with `cairn import --from-line 7`/);
  const rest = await cairn([...words, '--from-line', '7'], input);
  assert.deepEqual([rest.code, rest.out], [0, '{"written":4,"failed":0}\n']);
  assert.equal((await cairn(['count'])).out, '10\n');
});

test('the lines before --from-line are counted, and a mistake in them does not matter', async (t) => {
  const { cairn } = await node(t);
  const two = '{"key":"a","value":1}\n{"key":\n{"done":true,"count":2}\n';
  const three = '{"key":"b","value":\n\n{"key":"c","value":3}\n{"key":"d","value":4}\n{"done":true,"count":3}\n';
  const rest = await cairn(['import', '--from-line', '6'], two + three);
  assert.deepEqual([rest.code, rest.out, rest.err], [0, '{"written":2,"failed":0}\n', '']);
  const short = await cairn(['import', '--from-line', '6'], two + three.replace('{"key":"d","value":4}\n', ''));
  assert.match(short.err, /line 7: the export should have 3 lines before this closing line, but has 2/);
});

test('an import that is ended by a signal names the first line that was not answered', async (t) => {
  const { server, service } = await startServer(t);
  const file = path.join(temporaryDirectory(t), 'all.ndjson');
  const lines = Array.from({ length: 10 }, (_, i) => `{"key":"k${i}","value":${i}}\n`);
  writeFileSync(file, lines.join(''));
  const write = service.write.bind(service);
  const isStuck = new Promise<void>((resolve) => {
    service.write = (command, done) => {
      const isLate = command.kind === 'batch' && command.operations.some(({ key }) => key.bytes.at(-1) === 0x36);
      if (isLate) resolve();
      else write(command, done);
    };
  });
  const words = ['import', '--partial', file, '--batch-size', '2', '--parallel', '1'];
  const child = spawn(process.execPath, [CAIRN, ...words, '--endpoints', `127.0.0.1:${server.port}`]);
  const said = text(child.stderr);
  await isStuck;
  child.kill('SIGINT');
  assert.deepEqual(await once(child, 'exit'), [null, 'SIGINT']);
  assert.equal(await said, 'stopped before the end. Continue with `cairn import --partial --from-line 7`\n');
});

test('an export that fails leaves the last file', async (t) => {
  const { cairn, service } = await node(t);
  await cairn(['put', 'a', '1']);
  const directory = temporaryDirectory(t);
  const file = path.join(directory, 'all.ndjson');
  writeFileSync(file, 'the last one');
  service.openScan = () => Promise.reject(new CairnError('corruption', 'a block is damaged'));
  const failed = await cairn(['export', '--output', file]);
  assert.equal(failed.code, 1);
  assert.match(failed.err, /a block is damaged/);
  assert.deepEqual([readdirSync(directory), readFileSync(file, 'utf8')], [['all.ndjson'], 'the last one']);
  mkdirSync(path.join(directory, 'folder'));
  assert.match((await cairn(['export', '--output', path.join(directory, 'folder')])).err, /it is a directory/);
  const missing = await cairn(['export', '--output', path.join(directory, 'no', 'file')]);
  assert.deepEqual([missing.code, missing.out], [2, '']);
});

test('two exports to the same file at once don’t mix', async (t) => {
  const { cairn } = await node(t);
  await cairn(['batch'], LINES.join(''));
  const directory = temporaryDirectory(t);
  const file = path.join(directory, 'all.ndjson');
  const both = await Promise.all([1, 2].map(() => cairn(['export', '--output', file])));
  assert.deepEqual(
    both.map(({ code, err }) => [code, err]),
    [1, 2].map(() => [0, `3 keys are in ${file}\n`]),
  );
  assert.deepEqual(readdirSync(directory), ['all.ndjson']);
  assert.equal(readFileSync(file, 'utf8'), (await cairn(['export'])).out);
});

test('a full disk ends an export, also at its last compressed piece', { skip: !existsSync('/dev/full') }, async (t) => {
  const { cairn } = await node(t);
  await cairn(['put', 'a', '1']);
  const { code, err } = await cairn(['export', '--gzip', '--output', '/dev/full']);
  assert.equal(code, 2);
  assert.match(err, /^error: can't write "\/dev\/full": ENOSPC/);
});

test('an export that is ended by a signal leaves no part of a file', async (t) => {
  const { server, service } = await startServer(t);
  const directory = temporaryDirectory(t);
  const begun = new Promise<void>((resolve) => {
    service.openScan = () => {
      resolve();
      return new Promise(() => undefined);
    };
  });
  const words = ['export', '--output', path.join(directory, 'all'), '--endpoints', `127.0.0.1:${server.port}`];
  const child = spawn(process.execPath, [CAIRN, ...words], { stdio: 'ignore' });
  await begun;
  assert.match(readdirSync(directory).join(), /^all\.[0-9a-f]{8}\.part$/);
  child.kill('SIGTERM');
  assert.deepEqual([await once(child, 'exit'), readdirSync(directory)], [[null, 'SIGTERM'], []]);
});

test('a new export is for its owner only, and one that replaces a file has its mode', async (t) => {
  const { cairn } = await node(t);
  const file = path.join(temporaryDirectory(t), 'all.ndjson');
  const modeOfExport = async (): Promise<number> => {
    assert.equal((await cairn(['export', '--output', file])).code, 0);
    return statSync(file).mode & 0o777;
  };
  assert.equal(await modeOfExport(), 0o600);
  for (const mode of [0o640, 0o400]) {
    chmodSync(file, mode);
    assert.equal(await modeOfExport(), mode);
  }
});

/**
 * Relays to a node. Its first connection breaks after a megabyte of answers. On the connections
 * that `isRelease` names, the node does not hear that it may send lines.
 */
async function breakingProxy(t: TestContext, port: number, isRelease: readonly boolean[]): Promise<number> {
  let connections = 0;
  const server = net.createServer((socket) => {
    const connection = connections++;
    const upstream = net.connect(port, '127.0.0.1');
    const splitter = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    socket.on('data', (chunk: Buffer) => {
      for (splitter.push(chunk); splitter.next();) {
        const request = decodeRequest(splitter.bytes, splitter.start, splitter.end);
        if (request.range && isRelease[connection]!) request.range.lines = false;
        upstream.write(encodeRequestFrame(request));
      }
    });
    upstream.on('data', (chunk: Buffer) => {
      if (connection > 0 || socket.bytesWritten < 1 << 20) socket.write(chunk);
      else socket.end();
    });
    socket.on('error', () => undefined).on('close', () => upstream.destroy());
    upstream.on('error', () => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return (server.address() as net.AddressInfo).port;
}

test('an export has the lines of `cairn range`, also if a node of a release sends a part of it', async (t) => {
  const { port } = (await startServer(t)).server;
  const cairn = (at: number, word: string, input?: string): Promise<Ran> =>
    runCli([word, '--endpoints', `127.0.0.1:${at}`], input);
  const many = Array.from({ length: 300 }, (_, i) => `{"key":"k${i}","value":"${'x'.repeat(8000)}"}\n`);
  const odd = [
    { key: 'line ends', valueBase64: btoa('{\r\n"a":\t1}'), contentType: 'application/json' },
    { key: 'é"\\\n\x7f\u2028😀', value: 'é\u2028' },
    { key: 'empty', valueBase64: '', contentType: 'text/plain; name="a\\b"' },
  ].map((item) => `${JSON.stringify(item)}\n`);
  assert.equal((await cairn(port, 'import', [...LINES, ...odd, ...many].join(''))).code, 0);
  const expected = `${(await cairn(port, 'range')).out}{"done":true,"count":306}\n`;
  for (const isRelease of [
    [false, true],
    [true, false],
  ]) {
    const { out, err } = await cairn(await breakingProxy(t, port, isRelease), 'export');
    assert.ok(out === expected, `${err} ${out.length} bytes instead of ${expected.length}`);
  }
});
