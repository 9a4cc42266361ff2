import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { sandboxObstacle } from './sandbox.ts';
import { NETWORK_NEEDS } from './zones/network.ts';

const COMMAND = fileURLToPath(new URL('./command.ts', import.meta.url));
/** Longer runs: `npm run chaos`. */
const SECONDS = process.env['CAIRN_CHAOS_SECONDS'] ?? '16';
const obstacle = sandboxObstacle();

async function chaos(t: TestContext, ...flags: readonly string[]): Promise<{ code: number | null; output: string }> {
  const child = spawn(process.execPath, [COMMAND, ...flags], { stdio: ['ignore', 'pipe', 'pipe'] });
  t.after(() => child.kill('SIGTERM'));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const [code] = (await once(child, 'close')) as [number | null];
  return { code, output };
}

test('Rules answered-is-durable, reads-are-linearizable, timeout-means-unknown and recovery-within-5-s: three real nodes under kills, stops and faults of the network', async (t) => {
  const faults = ['kill-leader', 'stop', 'isolate', 'one-way', 'delay'];
  t.diagnostic(
    obstacle === null
      ? 'chaos: with a network namespace for each node'
      : `chaos: WITHOUT namespaces (${obstacle}): kill, stop, and faults of the network by a relay process`,
  );
  const { code, output } = await chaos(t, '--seconds', SECONDS, '--partitions', '64', '--faults', faults.join(','));
  for (const line of output.trimEnd().split('\n')) t.diagnostic(line);
  assert.equal(code, 0, output);
  assert.match(output, /nothing was broken/);
  assert.match(output, /^[1-9]\d* transfers between 8 accounts/m);
});

// Without namespaces the run above uses it.
if (obstacle === null) {
  test('the relay process cuts, delays and stalls connections between nodes', async (t) => {
    const { code, output } = await chaos(t, '--relay', '--seconds', '3', '--faults', 'isolate,delay,loss');
    assert.equal(code, 0, output);
    assert.match(output, /3 nodes with 1 partitions/);
    assert.match(output, /lead through a relay process/);
  });
}

test('Rule answered-is-durable: real nodes in three zones go on while their leader zone is cut off', async (t) => {
  const missing = sandboxObstacle(NETWORK_NEEDS);
  if (missing !== null) return t.skip(`support for a network of zones is missing: ${missing}`);
  const short = '--nodes 3 --round-trips 30,30,60 --no-rolling-restart --leader-zones a --lose a --faults cut';
  const { code, output } = await chaos(
    t,
    '--zones',
    ...short.split(' '),
    '--partitions',
    '64',
    '--clients',
    '4',
    '--ignore-times',
  );
  for (const line of output.trimEnd().split('\n')) t.diagnostic(line);
  assert.equal(code, 0, output);
  assert.match(output, /packets are delayed by (?:netem|a process)/);
  assert.match(output, /^ {2}serving after cut of leader zone a .* acknowledged writes found$/m);
  assert.match(output, /no answer was wrong, and no write was lost/);
});

test('Rule clients-leave-failed-nodes: calls, watches and locks go on while a real leader is killed, frozen or cut off', async (t) => {
  const short = '--faults kill,freeze,cut --roles leader --partitions 4 --seconds 2 --ignore-times';
  const { code, output } = await chaos(t, '--one-down', ...short.split(' '));
  for (const line of output.trimEnd().split('\n')) t.diagnostic(line);
  assert.equal(code, 0, output);
  assert.equal(output.match(/partitions: ok; slowest get \d+/g)?.length, 3, output);
});

test('a wrong option names the right ones, and --help lists the faults', async (t) => {
  const wrong = await chaos(t, '--faults', 'kill,flood');
  assert.equal(wrong.code, 2);
  assert.match(wrong.output, /--faults: expected some of kill, .*found "flood"/);
  const zones = await chaos(t, '--zones', '--round-trips', '30,60');
  assert.equal(zones.code, 2);
  assert.match(zones.output, /--round-trips: expected 3 numbers from 1 to 1000, found "30,60"/);
  const standby = await chaos(t, '--standby', '--round-trip', '0');
  assert.equal(standby.code, 2);
  assert.match(standby.output, /--round-trip: expected a whole number from 1 to 1000, found "0"/);
  const oneDown = await chaos(t, '--one-down', '--roles', 'learner');
  assert.equal(oneDown.code, 2);
  assert.match(oneDown.output, /--roles: expected some of leader, follower, found "learner"/);
  const help = await chaos(t, '--help');
  assert.equal(help.code, 0);
  assert.match(help.output, /flip-log +the same with a byte of its log/);
});
