import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { Loopback } from '../../bench/runner/loopback.ts';
import { CAIRN } from '../cli/built-command.ts';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { failingServer, FREE_PORTS, startServer } from './server-process.ts';

async function discovering(): Promise<(number: number, count: number) => string[]> {
  const loopback = await Loopback.claim();
  const firstPort = await loopback.port(3);
  return (number, count) => [
    ...['--node-id', `n${number}`, '--host', loopback.host, '--peer-port', String(firstPort + number)],
    ...['--partitions', '2', '--discover'],
    Array.from({ length: count }, (_, i) => `n${i}=${loopback.host}:${firstPort + i}`).join(),
  ];
}

test('a longer --discover adds nodes, and one command removes them', async (t) => {
  const flags = await discovering();
  const start = async (number: number, count: number): Promise<string> => {
    const server = await startServer(temporaryDirectory(t), flags(number, count));
    afterwards(t, () => server.stop('SIGKILL'));
    const management = `127.0.0.1:${server.managementPort}`;
    await until('the node has caught up', async () => {
      const response = await fetch(`http://${management}/readyz?caughtUp&verbose`);
      return (await response.text()).includes('"name":"replicas","ok":true') && response.ok;
    });
    return management;
  };
  const management = await start(0, 1);
  await Promise.all([start(1, 3), start(2, 3)]);
  const node = (...words: string[]) => runCli(['node', ...words, '--management', management, '-o', 'table']);
  assert.match((await node('remove', 'n1', 'n7')).err, /n7/);
  assert.match((await node('remove', 'n0', 'n1')).err, /a node that stays/);
  assert.equal((await node('list')).out.match(/active/g)?.length, 3);
  assert.deepEqual((await node('remove', 'n1', 'n2')).out.match(/^n\d/gm), ['n0']);
});

test('SIGTERM ends a node that waits for the others, and leaves its directory without an identity', async (t) => {
  const directory = temporaryDirectory(t);
  const flags = (await discovering())(0, 2);
  const child = spawn(process.execPath, [CAIRN, 'serve', '--data-dir', directory, ...FREE_PORTS, ...flags]);
  t.after(() => child.kill('SIGKILL'));
  let log = '';
  child.stdout.on('data', (chunk) => (log += String(chunk)));
  await until('the node waits', () => log.includes('waiting for node n1'));
  child.kill('SIGTERM');
  assert.deepEqual(await once(child, 'exit'), [0, null]);
  assert.equal(existsSync(`${directory}/identity.json`), false);
});

test('a node keeps trying to join until SIGTERM', async (t) => {
  const loopback = await Loopback.claim();
  const port = await loopback.port(2);
  const flags = ['--host', loopback.host, '--peer-port', String(port), '--join', `${loopback.host}:${port + 1}`];
  const child = spawn(process.execPath, [CAIRN, 'serve', '--data-dir', temporaryDirectory(t), ...FREE_PORTS, ...flags]);
  t.after(() => child.kill('SIGKILL'));
  const exit = once(child, 'exit');
  let log = '';
  child.stdout.on('data', (chunk) => (log += String(chunk)));
  await until('six attempts', () => log.split('waiting for a node').length > 6 || child.exitCode !== null);
  child.kill('SIGTERM');
  assert.deepEqual(await exit, [0, null]);
});

test('--discover must list this node with its peer port, and replaces --join', async (t) => {
  const flags = ['--data-dir', temporaryDirectory(t), ...(await discovering())(0, 1)];
  for (const [wrong, message] of [
    [['--node-id', 'n5'], /must list this node/],
    [['--peer-port', '0'], /its --peer-port is 0/],
    [['--join', '127.0.0.1:1'], / cannot be combined with --cluster or --join/],
  ] as const) {
    assert.match(JSON.stringify(await failingServer([...flags, ...wrong])), message);
  }
});
