import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { harmless } from '../../../src/cli/terminal/terminal-guard.ts';
import { CairnClient } from '../../../src/client/index.ts';
import { startServer } from '../../server/api/binary/harness.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { CTRL_C, obstacle, onTerminal } from '../on-terminal.ts';

const CAIRN = `${process.execPath} dist/src/cli/cairn.js`;
/** A title, a colour, the C1 form of ESC [, and text from right to left. */
const SEQUENCES = '\x1b]0;title\x07\x1b[8m\u009b2J\u202e';
const SHOWN = String.raw`\u001b]0;title\u0007\u001b[8m\u009b2J\u202e`;
const HARMFUL = /(?!\n)[\p{Cc}\p{Bidi_Control}]/u;

test('controls are shown as in JSON; tabs, ends of lines and other text stay', () => {
  assert.equal(harmless('a\rb\b\x7f\u2066\0'), String.raw`a\u000db\u0008\u007f\u2066\u0000`);
  const plain = 'a\tb\r\nc\n\u05e9\u05dc\u05d5\u05dd \u{1f469}\u200d\u{1f4bb}';
  assert.equal(harmless(plain), plain);
});

test('stored sequences do not reach a terminal, and reach a file as they are', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const endpoint = `127.0.0.1:${(await startServer(t)).server.port}`;
  const client = new CairnClient({ endpoints: [endpoint] });
  t.after(() => client.close());
  const bytes = Buffer.concat([Buffer.from(SEQUENCES), Buffer.of(0x9b)]);
  await client.put(`k${SEQUENCES}`, SEQUENCES);
  await client.putRaw('text', bytes, { contentType: 'text/plain' });
  const file = join(temporaryDirectory(t), 'out');
  const commands = ['get text -o raw', 'range', 'range -o table', `get text -o raw > ${file}`];
  writeFileSync(`${file}.sh`, commands.map((words) => `${CAIRN} --endpoints ${endpoint} ${words}`).join(' &&\n'));
  const { output, exited } = onTerminal(t, `sh ${file}.sh`);
  assert.equal(await exited, 0, output());
  assert.doesNotMatch(output(), HARMFUL);
  assert.ok(output().startsWith(`${SHOWN}\ufffd`), output());
  const { key, value } = JSON.parse(/\{"key":"k.*/.exec(output())![0]) as Record<string, string>;
  assert.deepEqual([key, value], [`k${SEQUENCES}`, SEQUENCES]);
  assert.deepEqual(readFileSync(file).subarray(0, bytes.length), bytes);
});

test('the error of a node is cleaned, and the colours of the command stay', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const server = createServer((_, response) => {
    response.writeHead(400, { connection: 'close', 'content-type': 'application/problem+json' });
    response.end(JSON.stringify({ code: 'invalid_request', detail: SEQUENCES }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { output, exited } = onTerminal(t, `env NO_COLOR= ${CAIRN} user list --management ${address}`);
  await exited;
  const red = '\x1b[31merror\x1b[39m';
  assert.ok(output().startsWith(red) && output().includes(SHOWN), output());
  assert.doesNotMatch(output().slice(red.length), HARMFUL);
});

test('the log of a node on a terminal is cleaned', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const file = join(temporaryDirectory(t), 'log.mjs');
  const module = JSON.stringify(new URL('../../../src/cli/commands/admin/serve/node-log.ts', import.meta.url).href);
  const text = JSON.stringify(SEQUENCES);
  const log = `logger.warn({ user: ${text}, err: new Error(${text}) }, ${text})`;
  writeFileSync(file, `const { logger } = await (await import(${module})).openNodeLog('info'); ${log};`);
  const { output, exited } = onTerminal(t, `${process.execPath} ${file}`);
  assert.equal(await exited, 0, output());
  assert.ok(output().includes(`WARN: ${SHOWN}`), output());
  assert.doesNotMatch(output(), HARMFUL);
});

test('the playground, which writes past the stream, keeps its colour', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const playground = `${CAIRN} playground --nodes 1 --port 0 -- --partitions 1`;
  const { child, output, exited } = onTerminal(t, `env NO_COLOR= ${playground}`);
  await until('it is ready', () => output().includes('Ctrl-C stops') || child.exitCode !== null);
  child.stdin!.write(CTRL_C);
  await exited;
  assert.ok(output().includes('\x1b[32mReady.\x1b[39m'), output());
});
