import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { SAME_REQUEST_MS } from '../../../src/cli/process/end-signals.ts';
import { startServer as startMemoryServer } from '../../server/api/binary/harness.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { FREE_PORTS, startServer } from '../../integration/server-process.ts';
import { CTRL_C, obstacle, onTerminal } from '../on-terminal.ts';

test('npm start on a terminal: "ready" with a command that works; one Ctrl-C is a clean end', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const flags = ['--data-dir', temporaryDirectory(t), ...FREE_PORTS, ...SMALL, '--shutdown-notice', '300ms'];
  const { child, output, exited } = onTerminal(t, `npm start -- ${flags.join(' ')}`);
  await until('the node is ready', () => /Try, .*\n.*\n/.test(output()));
  assert.equal(output().match(/the HTTP port uses/g)?.length, 1);
  const [, consoleUrl, apiUrl] =
    /\n {2}Console +(\S+)\n {2}HTTP API +(\S+)\n {2}Client endpoint +\S+:\d+\n/.exec(output()) ?? [];
  const page = await fetch(apiUrl!);
  assert.equal(page.url, `${consoleUrl}/`);
  assert.match(await page.text(), /<html/);
  const [, url, body] = /Try, in another terminal:\n {2}curl -X PUT (http:\S+) -d '(.*)'\n/.exec(output()) ?? [];
  assert.ok(url !== undefined && body !== undefined, output());
  const answer = await fetch(url, { method: 'PUT', headers: { 'content-type': 'application/json' }, body });
  assert.equal(answer.status, 200, await answer.text());
  // npm gets SIGINT from the terminal too, and forwards it.
  child.stdin!.write(CTRL_C);
  assert.equal(await exited, 0, output());
  assert.match(output(), /stopped\n/);
});

test('SIGINT twice at once is one request to stop; another one, later, ends the node at once', async (t) => {
  const server = await startServer(temporaryDirectory(t), [...SMALL, '--shutdown-notice', '1h']);
  afterwards(t, () => server.stop('SIGKILL'));
  server.child.kill('SIGINT');
  await until('the node stops', () => server.lines.some((line) => line.includes('"msg":"stopping"')));
  server.child.kill('SIGINT');
  await sleep(SAME_REQUEST_MS + 100);
  assert.equal(server.child.exitCode, null);
  server.child.kill('SIGINT');
  assert.equal(await server.exited, 1);
});

test('a password that is typed does not appear, and Ctrl-C ends the question', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const bodies: string[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      bodies.push(body);
      response.writeHead(200, { connection: 'close' }).end('{"token":"a.b.c","expiresAt":"soon"}');
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const login = `${process.execPath} dist/src/cli/cairn.js auth login --user ann --http ${address}`;
  const typing = onTerminal(t, login);
  await until('the question', () => typing.output().includes('Password of ann: '));
  typing.child.stdin!.write('correct hors\x7frse \u{1f40e}\r');
  assert.equal(await typing.exited, 0, typing.output());
  assert.match(typing.output(), /^Password of ann: \na\.b\.c\nann is logged in until soon/);
  assert.deepEqual(
    bodies.map((body) => JSON.parse(body) as unknown),
    [{ user: 'ann', password: 'correct horrse \u{1f40e}' }],
  );
  const leaving = onTerminal(t, login);
  await until('the question', () => leaving.output().includes('Password of ann: '));
  leaving.child.stdin!.write(`corr${CTRL_C}`);
  assert.equal(await leaving.exited, 130, leaving.output());
  assert.equal(leaving.output(), 'Password of ann: \n');
  assert.equal(bodies.length, 1);
});

test('Ctrl-C during a command with a progress bar restores the cursor and the line wrap', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const { server, service } = await startMemoryServer(t);
  const begun = new Promise<void>((resolve) => {
    service.openScan = () => {
      resolve();
      return new Promise(() => undefined);
    };
  });
  const command = `${process.execPath} dist/src/cli/cairn.js export --endpoints 127.0.0.1:${server.port}`;
  const { child, output, exited } = onTerminal(t, command);
  await begun;
  await until('the bar', () => output().includes('\x1b[?25l'));
  child.stdin!.write(CTRL_C);
  assert.equal(await exited, 130, output());
  for (const mode of ['25', '7']) {
    const switches = [...output().matchAll(new RegExp(`\\x1b\\[\\?${mode}([hl])`, 'g'))].map((match) => match[1]);
    assert.deepEqual(switches, ['l', 'h'], `mode ${mode}`);
  }
});
