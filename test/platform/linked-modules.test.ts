import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import net from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { readTextFile } from '../../src/platform/disk/user-text.ts';
import { descriptorOf } from '../../src/platform/network/plain-sockets.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';

function checkLinkAfter(t: TestContext, action: () => void): void {
  const folder = temporaryDirectory(t);
  fs.writeFileSync(join(folder, 'library.cjs'), '');
  fs.symlinkSync('library.cjs', join(folder, 'link.cjs'));
  const require = createRequire(join(folder, 'program.cjs'));
  const library = require.resolve('./library.cjs');
  action();
  assert.equal(require.resolve('./link.cjs'), library);
}

test('a linked module resolves to its real path after a socket was inspected', async (t) => {
  const server = net.createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
  afterwards(t, () => {
    socket.destroy();
    server.close();
  });
  await once(socket, 'connect');
  checkLinkAfter(t, () => descriptorOf(socket));
});

test('a linked module resolves to its real path after a pipe was read', (t) => {
  const pipe = join(temporaryDirectory(t), 'pipe');
  execFileSync('mkfifo', [pipe]);
  execFile('sh', ['-c', 'echo text > "$0"', pipe]);
  checkLinkAfter(t, () => assert.equal(readTextFile(pipe), 'text\n'));
});
