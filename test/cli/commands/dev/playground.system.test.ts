import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { localPort } from '../../../../bench/runner/loopback.ts';
import { SAME_REQUEST_MS } from '../../../../src/cli/process/end-signals.ts';
import { commandName } from '../../../../src/cli/command-name.ts';
import { examples } from '../../../../src/cli/commands/dev/playground-command.ts';
import { choosePorts } from '../../../../src/cli/commands/dev/playground/addresses.ts';
import { openHome } from '../../../../src/cli/commands/dev/playground/home.ts';
import {
  Playground,
  readLogLine,
  type PlaygroundNode,
} from '../../../../src/cli/commands/dev/playground/playground.ts';
import { until } from '../../../integration/data-directory.ts';
import { PlaygroundProcess } from '../../playground-process.ts';

function directory(t: TestContext): string {
  const name = mkdtempSync(join(tmpdir(), 'cairn-test-playground-'));
  t.after(() => rmSync(name, { recursive: true, force: true }));
  return name;
}

async function put({ http }: PlaygroundNode, key: string): Promise<number> {
  const body = '{"value":1}';
  return (
    await fetch(`${http}/api/v1/kv/${key}`, { method: 'PUT', headers: { 'content-type': 'application/json' }, body })
  ).status;
}

test('the commands to try are those that the user has: npx cairn where it was started by npx', () => {
  const node = {
    id: 'n1',
    http: 'http://h:1',
    management: 'http://h:2',
    client: 'h:3',
    peer: 'h:4',
    pid: 5,
    dataDir: '',
  };
  const commands = (environment: Record<string, string>): string => examples([node], commandName(environment));
  const linked = commands({ npm_command: 'start' });
  assert.match(
    linked,
    /^Try, in another terminal:\n {2}export CAIRN_URL=\S+\n[^]*\n {2}cairn get user:123\n {2}cairn cluster status\n/,
  );
  const inClone = commands({ npm_command: 'exec' });
  assert.match(
    inClone,
    /, in the same directory:\n[^]*\n {2}npx --no-install cairn get user:123\n {2}npx --no-install cairn cluster status\n/,
  );
});

test('a directory that was given keeps data, logs and ports for the next run', async (t) => {
  const home = directory(t);
  const first = new PlaygroundProcess(['--nodes', '1', '--port', `${await localPort(4)}`, '--dir', home]);
  const { nodes } = await first.ready();
  assert.equal(await put(nodes[0]!, 'kept'), 200);
  first.child.kill('SIGINT');
  assert.equal(await first.exited, 0, first.errorOutput);
  for (const { id } of nodes) assert.match(readFileSync(join(home, `${id}.log`), 'utf8'), /"msg":"stopped"\}\n$/);
  const second = new PlaygroundProcess(['--dir', home]);
  const again = await second.ready();
  assert.deepEqual(
    again.nodes.map(({ http, peer }) => [http, peer]),
    nodes.map(({ http, peer }) => [http, peer]),
  );
  assert.equal((await fetch(`${again.nodes[0]!.http}/api/v1/kv/kept`)).status, 200);
  second.child.kill('SIGTERM');
  assert.equal(await second.exited, 0, second.errorOutput);
  const other = new PlaygroundProcess(['--nodes', '3', '--dir', home]);
  assert.equal(await other.exited, 2);
  assert.match(other.errorOutput, /has a playground with 1/);
});

test('nodes stop by themselves when the playground is killed', async (t) => {
  const playground = new PlaygroundProcess(['--nodes', '1', '--port', `${await localPort(4)}`, '--dir', directory(t)]);
  const { nodes } = await playground.ready();
  playground.child.kill('SIGKILL');
  await playground.exited;
  // Its own parent may leave it a zombie, so its port tells.
  await until('the node is gone', () =>
    fetch(`${nodes[0]!.management}/livez`).then(
      () => false,
      () => true,
    ),
  );
});

test('a later signal kills the nodes; the data is removed all the same', async () => {
  const playground = new PlaygroundProcess(['--nodes', '1', '--port', `${await localPort(4)}`]);
  const { directory: home, nodes } = await playground.ready();
  // A node that can't listen to its signal.
  process.kill(nodes[0]!.pid, 'SIGSTOP');
  playground.child.kill('SIGTERM');
  await playground.says(/stopping the nodes/);
  // One that comes sooner counts for the same Ctrl-C.
  await sleep(SAME_REQUEST_MS + 100);
  playground.child.kill('SIGINT');
  assert.equal(await playground.exited, 1);
  assert.ok(!existsSync(home));
});

test('a node that does not start ends the playground with what it said', async () => {
  const playground = new PlaygroundProcess(['--nodes', '1', '--port', '0', '--', '--memtable-size-mb', 'big']);
  assert.equal(await playground.exited, 1);
  assert.match(playground.errorOutput, /n1 \| .*expected an integer from 1 to 1024, found "big"/);
  assert.match(playground.errorOutput, /error: node n1 ended before the playground was ready/);
});

test('a port that is taken, and one too high, are wrong usage', async (t) => {
  const taken = createServer().listen(0, '127.0.0.1');
  t.after(() => taken.close());
  await once(taken, 'listening');
  const { port } = taken.address() as AddressInfo;
  const playground = new PlaygroundProcess(['--nodes', '1', '--port', String(port)]);
  assert.equal(await playground.exited, 2);
  assert.match(playground.errorOutput, new RegExp(`port ${port} \\(http of n1\\) is taken by another process`));
  await assert.rejects(choosePorts(1, 65_533), /4 ports from there go beyond 65535/);
});

test('a usual port that is taken gives way to a free one, and no port is given twice', async () => {
  const [one, two] = [await choosePorts(5, undefined), await choosePorts(5, 0)];
  for (const ports of [one, two]) assert.equal(new Set(ports.flatMap((node) => Object.values(node))).size, 20);
});

test('a chosen port goes neither to another playground nor to an outgoing connection', async () => {
  // Each copy of the module has its own state, like a separate process.
  const path = '../../../../src/cli/commands/dev/playground/addresses.ts';
  const ports: number[] = [];
  for (let i = 0; i < 30; i++) {
    const copy = (await import(`${path}?${i}`)) as { choosePorts: typeof choosePorts };
    ports.push(...(await copy.choosePorts(5, 0)).flatMap((node) => Object.values(node)));
  }
  assert.equal(new Set(ports).size, 600);
  assert.ok(Math.max(...ports) < 32_768, 'a port is in the ephemeral range');
});

test('two playgrounds that start together get different ports, and --port 0 reopens a playground', async (t) => {
  const options = { keep: false, nodes: 3, defaultNodes: 3, etcd: true };
  const open = () => openHome({ ...options, directory: directory(t), firstPort: undefined });
  const homes = [await open(), await open()];
  assert.equal(new Set(homes.flatMap(({ ports }) => ports.flatMap((node) => Object.values(node)))).size, 30);
  const again = await openHome({ ...options, directory: homes[1]!.directory, firstPort: 0 });
  assert.deepEqual(again.ports, homes[1]!.ports);
});

test('a playground does not take another cluster on its ports for its own', async (t) => {
  const home = await openHome({ directory: directory(t), keep: false, nodes: 1, defaultNodes: 1, firstPort: 0 });
  const other = new PlaygroundProcess(['--nodes', '1', '--port', String(home.ports[0]!.http)]);
  t.after(() => (other.child.kill('SIGTERM'), other.exited));
  await other.ready();
  const playground = new Playground({ home, serveFlags: [], environment: {}, verbose: false, say: () => {} });
  await assert.rejects(playground.ready(), /node n1 ended before the playground was ready/);
});

test('a directory of something else is refused', async (t) => {
  const home = directory(t);
  writeFileSync(join(home, 'playground.json'), '{"name":"swing"}');
  const playground = new PlaygroundProcess(['--dir', home]);
  assert.equal(await playground.exited, 2);
  assert.match(playground.errorOutput, /playground\.json is not from a playground/);
});

test('a line of a log reads as level, message and the rest; anything else is trouble as it stands', () => {
  assert.deepEqual(readLogLine('{"level":30,"time":"2026-11-22T10:00:00.123Z","peer":"n2","msg":"peer connected"}'), {
    isWarning: false,
    text: '10:00:00.123 info peer connected {"peer":"n2"}',
  });
  assert.deepEqual(readLogLine('{"level":60,"msg":"the node ends","err":{"message":"EIO"}}'), {
    isWarning: true,
    text: 'fatal the node ends: EIO',
  });
  assert.deepEqual(readLogLine('Segmentation fault'), { isWarning: true, text: 'Segmentation fault' });
});
