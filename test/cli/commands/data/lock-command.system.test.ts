import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { listProcesses } from '../../../../src/platform/child-processes/process-list.ts';
import { CairnClient } from '../../../../src/client/index.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { CAIRN } from '../../built-command.ts';
import { CTRL_C, obstacle, onTerminal, type OnTerminal } from '../../on-terminal.ts';
import { runCli, type Ran } from '../../run-cli.ts';

interface Bench {
  readonly endpoint: string;
  readonly client: CairnClient;
  /** `cairn lock job` with a shell command, which finds the name of a file in $1. */
  readonly lock: (options: readonly string[], script: string) => Promise<Ran>;
  readonly file: string;
}

async function bench(t: TestContext): Promise<Bench> {
  const endpoint = `127.0.0.1:${(await startServer(t)).server.port}`;
  const client = new CairnClient({ endpoints: [endpoint] });
  t.after(() => client.close());
  const file = join(temporaryDirectory(t), 'out');
  const lock = (options: readonly string[], script: string): Promise<Ran> =>
    runCli(['lock', 'job', '--endpoints', endpoint, ...options, '--', 'sh', '-c', script, 'sh', file]);
  return { endpoint, client, lock, file };
}

test('lock runs a command that knows its token, passes its exit code on, and frees the lock', async (t) => {
  const { client, lock, file } = await bench(t);
  const { code, err } = await lock([], 'echo "$CAIRN_LOCK_TOKEN $CAIRN_LOCK_KEY" > $1; exit 3');
  assert.deepEqual([code, err], [3, '']);
  assert.match(readFileSync(file, 'utf8'), /^\d+ lock:\{job\}\n$/);
  assert.equal(await client.get('lock:{job}'), null);
  assert.equal((await lock([], 'kill -9 $$')).code, 137);
});

test('lock says who has the lock, and does not run the command if it should not wait', async (t) => {
  const { client, endpoint, lock, file } = await bench(t);
  await client.lock('job', { holder: 'ann' }, async () => {
    const busy = /the lock "job" is held by ann/;
    const atOnce = await lock(['--no-wait'], 'touch $1');
    assert.equal(atOnce.code, 4);
    assert.match(atOnce.err, busy);
    const soon = await lock(['--wait', '50ms'], 'touch $1');
    assert.equal(soon.code, 4);
    assert.match(soon.err, /^waiting for the lock "job": it is held by ann\n/);
    assert.match(soon.err, busy);
  });
  assert.equal(existsSync(file), false);
  for (const [words, code, message] of [
    [['no-such-program'], 127, /can't run "no-such-program": there is no such program/],
    [['/'], 126, /can't run "\/"/],
    [['true', '--ttl', 'soon'], 2, /expected a duration, such as .*; found "soon"/],
  ] as const) {
    const ran = await runCli(['lock', 'job', '--endpoints', endpoint, ...words]);
    assert.equal(ran.code, code, ran.err);
    assert.match(ran.err, message);
  }
});

test('a command whose lock is lost is stopped, with all its processes', async (t) => {
  const { client, lock, file } = await bench(t);
  const stubborn = "trap '' TERM; (while :; do sleep 0.05; done) & echo $! > $1; wait; wait";
  const running = lock(['--ttl', '1'], stubborn);
  await until('the command runs', () => existsSync(file) && readFileSync(file, 'utf8').endsWith('\n'));
  await client.delete('lock:{job}');
  const { code, err } = await running;
  assert.equal(code, 125);
  assert.match(err, /the lock "job" was lost: .*; stopping the command\n$/);
  const pid = Number(readFileSync(file, 'utf8'));
  assert.equal(isAlive(pid), false);
});

test('lock passes signals on to its command', async (t) => {
  const { endpoint, file } = await bench(t);
  const script = 'trap "exit 9" TERM; touch $1; while :; do sleep 0.05; done';
  const words = ['lock', 'job', '--endpoints', endpoint, '--', 'sh', '-c', script, 'sh', file];
  const cairn = spawn(process.execPath, [CAIRN, ...words], { stdio: 'ignore' });
  await until('the command runs', () => existsSync(file));
  cairn.kill('SIGTERM');
  assert.deepEqual(await once(cairn, 'exit'), [9, null]);
});

/** Each adds its id to the file in $1: a grandchild, an orphan, one in its own session, and one without variables. */
const FAMILY = `
export SLEEPER='echo $$ >> $0; exec sleep 60'
sh -c 'sh -c "$SLEEPER" $0; true' $1 &
(sh -c "$SLEEPER" $1 &)
(setsid sh -c "$SLEEPER" $1 &)
env -i PATH="$PATH" sh -c "$SLEEPER" $1 &
`;

/** Starts `cairn lock` with a script, in a terminal or with its input redirected. */
function lockOnTerminal(
  t: TestContext,
  { endpoint, file }: Bench,
  script: string,
  redirection = '',
  flag = '',
): OnTerminal {
  writeFileSync(`${file}.sh`, script);
  const lock = `${process.execPath} ${CAIRN} lock job ${flag} --ttl 3s --endpoints ${endpoint} -- sh ${file}.sh ${file}`;
  // The shell stays, as the end of the terminal would end the processes that `cairn lock` has missed.
  return onTerminal(t, `sh -c 'trap : INT; ${lock} ${redirection}; echo "code $?"; read end'`);
}

function pidsIn(file: string): number[] {
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1).map(Number) : [];
}

for (const [where, redirection] of [
  ['in a terminal', ''],
  ['without a terminal', '< /dev/null'],
]) {
  for (const [end, code] of [
    ['SIGTERM', 143],
    ['a lost lock', 125],
    ['the end of the command', 0],
  ] as const) {
    test(`${where}, no process is left when the lock is free after ${end}${code === 0 ? ', with --stop-leftovers' : ''}`, async (t) => {
      if (obstacle !== false) return t.skip(obstacle);
      const place = await bench(t);
      const { client, file } = place;
      const script = `echo $PPID > $1.cairn; ${FAMILY} until [ -e $1.end ]; do sleep 0.05; done`;
      // In a terminal, only its parent tells of a process without variables.
      const family = end === 'the end of the command' && redirection === '' ? script.replace('env -i', 'env') : script;
      const { output } = lockOnTerminal(t, place, family, redirection, code === 0 ? '--stop-leftovers' : '');
      await until('all processes run', () => pidsIn(file).length === 4);
      const pids = pidsIn(file);
      t.after(() => pids.filter(isAlive).forEach((pid) => process.kill(pid, 'SIGKILL')));
      if (end === 'SIGTERM') process.kill(pidsIn(`${file}.cairn`)[0]!, 'SIGTERM');
      else if (end === 'a lost lock') await client.delete('lock:{job}');
      else writeFileSync(`${file}.end`, '');
      if (end === 'a lost lock') await until('cairn lock ends', () => output().includes('code '));
      assert.deepEqual(await client.lock('job', {}, () => pids.filter(isAlive)), []);
      await until('the exit code', () => /code \d+\n/.test(output()));
      assert.match(output(), new RegExp(`code ${code}\n`));
    });
  }
}

test('a daemon goes on when its command has ended by itself, and cairn lock names it', async (t) => {
  const { endpoint, file } = await bench(t);
  const script = `sleep 60 > /dev/null 2>&1 & echo $! > ${file}`;
  const words = ['lock', 'job', '--endpoints', endpoint, '--', 'sh', '-c', script];
  const { code, err } = await runCli(words, '', { PATH: process.env['PATH'] ?? '' });
  const pids = pidsIn(file).filter(isAlive);
  t.after(() => pids.forEach((pid) => process.kill(pid, 'SIGKILL')));
  assert.deepEqual([code, pids.length], [0, 1]);
  assert.match(err, new RegExp(`continue without the lock: ${pids[0]}\\.`));
});

test('a command reads from the terminal, and gets Ctrl-C', async (t) => {
  if (obstacle !== false) return t.skip(obstacle);
  const script =
    'trap "exit 7" INT; echo ready; read name < /dev/tty; echo "hello $name"; while :; do sleep 0.05; done';
  const { child, output } = lockOnTerminal(t, await bench(t), script);
  await until('the command runs', () => output().includes('ready'));
  child.stdin!.write('ann\n');
  await until('the command has read', () => output().includes('hello ann'));
  child.stdin!.write(CTRL_C);
  await until('the command has ended', () => output().includes('code 7'));
});

function isAlive(pid: number): boolean {
  return listProcesses().some((each) => each.pid === pid);
}
