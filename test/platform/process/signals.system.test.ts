import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../../bench/runner/loopback.ts';
import { CAIRN } from '../../cli/built-command.ts';
import { obstacle, onTerminal } from '../../cli/on-terminal.ts';
import { runCli } from '../../cli/run-cli.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { FREE_PORTS, startServer } from '../../integration/server-process.ts';

/** Imitates process 1 of a container, whose signals to itself have no effect. */
const AS_PROCESS_1 = `--import=data:text/javascript,process.kill=()=>true;Object.defineProperty(process,'pid',{value:1})`;
const LINE = '{"key":"a","value":1}\n';
const CAIRN_WORDS = `${process.execPath} ${CAIRN}`;

async function endpointOfNode(t: TestContext): Promise<string> {
  const server = await startServer(temporaryDirectory(t), SMALL);
  afterwards(t, () => server.stop('SIGKILL'));
  return `127.0.0.1:${server.clientPort}`;
}

/** Starts a command in a session without a terminal. */
function start(t: TestContext, words: readonly string[]) {
  const child = spawn(process.execPath, words, { detached: true });
  const exited = once(child, 'close');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  child.stdin.on('error', () => undefined);
  afterwards(t, () => child.kill('SIGKILL'));
  return { child, exited, output: () => output };
}

async function startNode(t: TestContext, nodeFlags: readonly string[] = [], flags: readonly string[] = []) {
  const words = ['serve', '--data-dir', temporaryDirectory(t), ...FREE_PORTS, ...SMALL, ...flags];
  const node = start(t, [...nodeFlags, CAIRN, ...words]);
  await until('the node is ready', () => node.output().includes('"ready"'));
  return node;
}

/** Resolves when the import has written a key, and waits for more input. */
async function startImport(t: TestContext, ...nodeFlags: string[]) {
  const endpoints = ['--endpoints', await endpointOfNode(t)];
  const command = start(t, [...nodeFlags, CAIRN, 'import', '-', ...endpoints]);
  const lines = Array.from({ length: 20_000 }, (_, index) => `{"key":"k${index}","value":1}\n`);
  command.child.stdin.write(lines.join(''));
  await until('a key is imported', async () => Number((await runCli(['count', ...endpoints])).out) > 0);
  return command;
}

/** Runs a script in a terminal. Once `isReady` holds for its output, sends SIGHUP to the process in `$PID_FILE`. */
async function hangUp(t: TestContext, script: string, isReady: RegExp): Promise<{ pid: number; log: () => string }> {
  const folder = temporaryDirectory(t);
  const [file, logFile, pidFile] = ['script', 'log', 'pid'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ];
  writeFileSync(logFile, '');
  writeFileSync(file, `PID_FILE=${pidFile}\n{ ${script}\necho "exit $?"; } >>${logFile} 2>&1`);
  onTerminal(t, `sh ${file}`);
  const log = (): string => readFileSync(logFile, 'utf8');
  await until('the command runs', () => isReady.test(log()));
  const pid = Number(readFileSync(pidFile, 'utf8'));
  process.kill(pid, 'SIGHUP');
  return { pid, log };
}

/** A shell command that stores its process id, and then becomes `cairn`. */
function cairn(words: string): string {
  return `sh -c 'echo $$ >"$0"; exec "$@"' $PID_FILE ${CAIRN_WORDS} ${words}`;
}

function serve(t: TestContext): string {
  return cairn(['serve', '--data-dir', temporaryDirectory(t), ...FREE_PORTS, ...SMALL].join(' '));
}

test('a node without a terminal ignores SIGHUP', async (t) => {
  const { child, exited } = await startNode(t);
  child.kill('SIGHUP');
  child.kill('SIGTERM');
  assert.deepEqual(await exited, [0, null]);
});

test('an import without a terminal goes on after SIGHUP', async (t) => {
  const { child, exited, output } = await startImport(t);
  child.kill('SIGHUP');
  child.stdin.end(LINE);
  assert.deepEqual(await exited, [0, null]);
  assert.doesNotMatch(output(), /stopped/);
});

test('a node in a terminal ends with SIGHUP, even if its output is redirected', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const { log } = await hangUp(t, serve(t), /"ready"/);
  await until('the node has ended', () => log().includes('exit 129'));
});

test('a node under nohup outlives its terminal, even if its input is a pipe', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const { pid, log } = await hangUp(t, `true | nohup ${serve(t)}`, /"ready"/);
  process.kill(pid, 'SIGTERM');
  await until('the node has ended', () => /exit \d+/.test(log()));
  assert.match(log(), /exit 0/);
});

test('a node ends with SIGHUP if a script in a terminal reads its output, but not under nohup', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const ending = await hangUp(t, `{ ${serve(t)} </dev/null; echo "node $?"; } 2>&1 | cat`, /"ready"/);
  await until('the node has ended', () => ending.log().includes('node 129'));
  const { pid, log } = await hangUp(t, `{ nohup ${serve(t)}; echo "node $?"; } 2>&1 | cat`, /"ready"/);
  process.kill(pid, 'SIGTERM');
  await until('the node has ended', () => /node \d+\n/.test(log()));
  assert.match(log(), /node 0\n/);
});

test('an import under nohup ends with SIGHUP if its file is a pipe that the terminal cuts off', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const pipe = join(temporaryDirectory(t), 'pipe');
  const command = cairn(`import ${pipe} --endpoints ${await endpointOfNode(t)}`);
  const writer = `{ echo opened >&2; exec sleep 600; } >${pipe}`;
  const { log } = await hangUp(t, `mkfifo ${pipe}; ${writer} & nohup ${command}`, /opened/);
  await until('the import has ended', () => log().includes('exit 129'));
});

test('a command ends with SIGHUP if its input is a pipeline that the terminal cuts off', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const watch = cairn(`watch --initial --endpoints ${await endpointWithKey(t)}`);
  const ending = await hangUp(t, `true | ${watch}`, /greeting/);
  await until('the command has ended', () => ending.log().includes('exit 129'));
  const { pid, log } = await hangUp(t, `trap '' HUP; true | ${watch}`, /greeting/);
  process.kill(pid, 'SIGTERM');
  await until('the command has ended', () => /exit \d+/.test(log()));
  assert.match(log(), /exit 0/, 'a shell that ignores SIGHUP keeps its pipeline');
});

async function endpointWithKey(t: TestContext): Promise<string> {
  const endpoint = await endpointOfNode(t);
  await runCli(['put', 'greeting', '1', '--endpoints', endpoint]);
  return endpoint;
}

test('cairn lock forwards SIGHUP from a supervisor, but not under nohup', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const lock = ['lock', 'job', '--endpoints', await endpointOfNode(t), '--', 'sh', '-c'];
  const job = 'echo begun; exec sleep 600';
  const supervised = start(t, [CAIRN, ...lock, job]);
  await until('the command runs', () => supervised.output().includes('begun'));
  supervised.child.kill('SIGHUP');
  assert.deepEqual(await supervised.exited, [129, null]);
  const { pid, log } = await hangUp(t, `nohup ${cairn(`${lock.join(' ')} '${job}'`)}`, /begun/);
  process.kill(pid, 'SIGTERM');
  await until('the command has ended', () => /exit \d+/.test(log()));
  assert.match(log(), /exit 143/);
});

test('SIGHUP does not end the key command of a node without a terminal', async (t) => {
  const folder = temporaryDirectory(t);
  const [begun, key] = [join(folder, 'begun'), join(folder, 'key')];
  const command = `touch ${begun}; until [ -e ${key} ]; do sleep 0.05; done; exit 7`;
  const flags = ['--data-dir', join(folder, 'data'), ...FREE_PORTS, '--encryption-key-command', command];
  const { child, exited, output } = start(t, [CAIRN, 'serve', ...flags]);
  await until('the key command runs', () => existsSync(begun));
  child.kill('SIGHUP');
  writeFileSync(key, '');
  await exited;
  assert.match(output(), /exit status 7/);
});

test('SIGUSR1 opens no debugger', async (t) => {
  const { child, exited, output } = await startImport(t, '--inspect-port=127.0.0.1:0');
  child.kill('SIGUSR1');
  child.stdin.end(LINE);
  assert.deepEqual(await exited, [0, null]);
  assert.doesNotMatch(output(), /Debugger/);
});

test('as process 1, an import ends when it says that Ctrl-C has stopped it', async (t) => {
  const { child, exited, output } = await startImport(t, AS_PROCESS_1);
  child.kill('SIGINT');
  await until('the import has stopped', () => output().includes('stopped before the end'));
  child.stdin.end(LINE);
  assert.deepEqual(await exited, [130, null]);
});

test('as process 1, a command that does not handle SIGTERM exits with 143', async (t) => {
  const silent = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  afterwards(t, () => silent.close());
  await once(silent, 'listening');
  const endpoint = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const { child, exited } = start(t, [AS_PROCESS_1, CAIRN, 'get', 'a', '--endpoints', endpoint]);
  await once(silent, 'connection');
  child.kill('SIGTERM');
  assert.deepEqual(await exited, [143, null]);
});

test('as process 1, a node that is removed from its cluster exits with 0', async (t) => {
  const port = await localPort(2);
  const first = await startServer(temporaryDirectory(t), [...SMALL, '--peer-port', String(port)]);
  afterwards(t, () => first.stop('SIGKILL'));
  const flags = ['--node-id', 'n2', '--peer-port', String(port + 1), '--join', `127.0.0.1:${port}`];
  const second = await startNode(t, [AS_PROCESS_1], flags);
  await runCli(['node', 'remove', 'n2', '--yes', '--management', `127.0.0.1:${first.managementPort}`]);
  assert.deepEqual(await second.exited, [0, null]);
});
