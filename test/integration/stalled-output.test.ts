import assert from 'node:assert/strict';
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { CAIRN } from '../cli/built-command.ts';
import { missing } from '../deploy/tool.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { FREE_PORTS } from './server-process.ts';

const skip = process.platform === 'linux' ? (missing('script') ?? false) : 'this test needs the `script` of Linux';
const BATCH = JSON.stringify(Object.fromEntries(Array.from({ length: 3000 }, (_, i) => [`k${i}`, i])));

function serveArguments(directory: string): string[] {
  return [CAIRN, 'serve', '--data-dir', join(directory, 'data'), ...FREE_PORTS, ...SMALL, '--slow-request-ms', '1'];
}

function ended(t: TestContext, child: ChildProcess): Promise<unknown[]> {
  const exit = once(child, 'exit');
  afterwards(t, async () => {
    child.kill('SIGKILL');
    await exit;
  });
  return exit;
}

/** It is slow enough to be logged. */
async function sendBatch(url: string): Promise<void> {
  assert.equal(
    (
      await fetch(`${url}/api/v1/kv/batch`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: BATCH,
      })
    ).status,
    200,
  );
}

/** The reading end of a named pipe. */
class Reader {
  text = '';
  readonly #fd: number;

  constructor(path: string) {
    this.#fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  }

  async waitFor(pattern: RegExp): Promise<RegExpExecArray> {
    const buffer = Buffer.alloc(1 << 16);
    await until(String(pattern), () => {
      untilRefused(() => (this.text += buffer.toString('utf8', 0, readSync(this.#fd, buffer))));
      return pattern.test(this.text);
    });
    return pattern.exec(this.text)!;
  }

  fill(): void {
    for (const size of [4096, 1]) untilRefused(() => writeSync(this.#fd, Buffer.alloc(size, '\n')));
  }

  close(): void {
    closeSync(this.#fd);
  }
}

function untilRefused(call: () => unknown): void {
  assert.throws(() => {
    for (;;) call();
  }, /EAGAIN/);
}

test('a node serves and stops while its log and audit log go to a pipe that is closed or full', { skip }, async (t) => {
  const directory = temporaryDirectory(t);
  const [pipe, auditPipe] = [join(directory, 'output'), join(directory, 'audit')];
  execFileSync('mkfifo', [pipe, auditPipe]);
  const audit = new Reader(auditPipe);
  audit.fill();
  let reader = new Reader(pipe);
  const fd = openSync(pipe, 'w');
  const flags = [...serveArguments(directory), '--audit-log', auditPipe];
  const child = spawn(process.execPath, flags, { stdio: ['ignore', fd, fd] });
  closeSync(fd);
  const exit = ended(t, child);
  const [, url, management] = await reader.waitFor(/"http":"(.*?)","management":"(.*?)".*"ready"/);

  reader.close();
  await sendBatch(url!);
  assert.match(await (await fetch(`${management}/metrics`)).text(), /^cairn_output_lost_lines_total [1-9]/m);
  reader = new Reader(pipe);
  await sendBatch(url!);
  await reader.waitFor(/"lostLines":[1-9].*"log lines were dropped/);

  reader.fill();
  await sendBatch(url!);
  assert.equal((await fetch(`${url}/api/v1/kv/k1`)).status, 200);
  child.kill('SIGTERM');
  assert.deepEqual(await exit, [0, null]);
  reader.close();
  audit.close();
});

test('a node serves while its terminal is stopped, and shows its lines afterwards', { skip }, async (t) => {
  const words = [process.execPath, ...serveArguments(temporaryDirectory(t))].map((word) => `'${word}'`);
  const child = spawn('script', ['-qefc', `exec ${words.join(' ')}`, '/dev/null'], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  const exit = ended(t, child);
  let text = '';
  child.stdout.on('data', (chunk: Buffer) => (text += chunk.toString()));
  await until('ready', () => text.includes('Try'));
  const url = /ready on (\S+)\./.exec(text)![1]!;
  const [CTRL_S, CTRL_Q, CTRL_C] = ['\x13', '\x11', '\x03'];
  child.stdin.write(CTRL_S);
  for (let i = 0; i < 3; i++) await sendBatch(url);
  child.stdin.write(CTRL_Q);
  await until('the lines', () => text.split('slow request').length > 3);
  child.stdin.write(CTRL_C);
  assert.deepEqual(await exit, [0, null]);
});
