import assert from 'node:assert/strict';
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { PassThrough } from 'node:stream';
import test from 'node:test';
import { fileURLToPath } from 'node:url';
import type { FromPlugin, ToPlugin } from '../../../src/base/plugin-messages.ts';
import { parsePlugins } from '../../../src/server/config/plugins.ts';
import { PluginChannel } from '../../../src/platform/plugins/plugin-channel.ts';
import { findPluginModule } from '../../../src/platform/plugins/plugin-module.ts';
import {
  MAX_OUTPUT_LINE_LENGTH,
  MAX_OUTPUT_LINES_PER_SECOND,
  PluginOutput,
} from '../../../src/platform/plugins/plugin-output.ts';
import { LogLines } from '../../server/api/log-lines.ts';
import { temporaryDirectory, until } from '../../integration/data-directory.ts';

type Message = ToPlugin | FromPlugin;

const CALL = { type: 'call', method: 'POST', path: '/é', query: 'a="', user: null, token: '' } as const;
const MESSAGES: readonly Message[] = [
  { ...CALL, id: 1, body: null },
  { ...CALL, id: 2 ** 40, body: '{"😀":1}', user: 'ann', token: 't' },
  { ...CALL, id: 3, body: Uint8Array.from({ length: 70_000 }, (_, i) => i) },
  { type: 'answer', id: 4, json: JSON.stringify('€'.repeat(30_000)) },
  { type: 'answer', id: 5, problem: { code: 'refused', message: 'no' } },
  { type: 'ping' },
];

function receiver(): { pipe: PassThrough; received: Message[]; closed: Promise<Error | undefined> } {
  const [pipe, received] = [new PassThrough(), [] as Message[]];
  const closed = new Promise<Error | undefined>(
    (resolve) => new PluginChannel<Message, Message>(pipe, (message) => received.push(message), resolve),
  );
  return { pipe, received, closed };
}

test('messages cross the channel unchanged, however the pipe cuts their bytes', async () => {
  const chunks: Buffer[] = [];
  const out = new PassThrough({ transform: (chunk: Buffer, _encoding, done) => done(void chunks.push(chunk)) });
  const sender = new PluginChannel<Message, Message>(
    out,
    () => undefined,
    () => undefined,
  );
  for (const message of MESSAGES) sender.send(message);
  await sender.flush();
  const bytes = Buffer.concat(chunks);
  for (const size of [3, 1000, bytes.length]) {
    const { pipe, received } = receiver();
    for (let at = 0; at < bytes.length; at += size) pipe.write(bytes.subarray(at, at + size));
    await until('all messages have come', () => received.length === MESSAGES.length);
    assert.deepEqual(received, MESSAGES);
  }
});

test('bytes that are no frame close the channel with an error', async () => {
  const { pipe, received, closed } = receiver();
  pipe.write('a line that somebody has printed\n');
  assert.match((await closed)!.message, /has the invalid length/);
  assert.deepEqual(received, []);
});

test('what a plugin prints becomes lines of the log, within limits', () => {
  const log = new LogLines();
  let nowMs = 0;
  const output = new PluginOutput('bank', 'stderr', log, { monotonicMs: () => nowMs });
  for (const byte of Buffer.from('é\r\n\n')) output.write(Buffer.of(byte));
  output.write(Buffer.from(`${'a'.repeat(100_000)}\n${'b\n'.repeat(10_000)}`));
  assert.deepEqual(log.all[0], { level: 'warn', plugin: 'bank', stream: 'stderr', message: 'é' });
  assert.equal(log.all[1]!.message.length, MAX_OUTPUT_LINE_LENGTH);
  assert.equal(log.all.length, MAX_OUTPUT_LINES_PER_SECOND - 1);
  nowMs = 1000;
  output.write(Buffer.from('last'));
  output.end();
  assert.equal(log.all.at(-2)!['droppedBytes'], 2 * (10_000 - MAX_OUTPUT_LINES_PER_SECOND + 3));
  assert.equal(log.all.at(-1)!.message, 'last');
});

test('a module is a file, a folder or a package, as `import` sees it', (t) => {
  const root = realpathSync(temporaryDirectory(t));
  const files = {
    'app/a #1.mjs': '',
    'app/local/package.json': '{"main":"main.js"}',
    'app/local/main.js': '',
    'node_modules/@x/esm/package.json': '{"exports":{".":{"require":"./no.js","import":"./yes.js"},"./*":"./*.js"}}',
    'node_modules/@x/esm/yes.js': '',
    'node_modules/@x/esm/more.js': '',
    'node_modules/plain/package.json': '{}',
    'node_modules/plain/index.js': '',
    'node_modules/unbuilt/package.json': '{"exports":"./dist/index.js"}',
  };
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  }
  const find = (module: string): string =>
    relative(root, fileURLToPath(findPluginModule(parsePlugins(`bank=${module}`)[0]!, join(root, 'app'))));
  assert.equal(find('./a #1.mjs'), 'app/a #1.mjs');
  assert.equal(find('a #1.mjs'), 'app/a #1.mjs');
  assert.equal(find('./local'), 'app/local/main.js');
  assert.equal(find('@x/esm'), 'node_modules/@x/esm/yes.js');
  assert.equal(find('@x/esm/more'), 'node_modules/@x/esm/more.js');
  assert.equal(find('plain'), 'node_modules/plain/index.js');
  assert.throws(() => find('./b.mjs'), {
    code: 'configuration',
    message: /bank: cannot find the file .*b\.mjs; check the path/,
  });
  assert.throws(() => find('absent'), { code: 'configuration', message: /or an installed package absent/ });
  assert.throws(() => find('unbuilt'), { code: 'configuration', message: /unbuilt can't be loaded: .*index\.js/ });
});
