// This cluster of real processes runs with every `npm test`.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { localPort } from '../../../../bench/runner/loopback.ts';
import type { Overview } from '../../../../src/cli/commands/admin/cluster/overview.ts';
import type { PlaygroundNode } from '../../../../src/cli/commands/dev/playground/playground.ts';
import { isAlive, PlaygroundProcess } from '../../playground-process.ts';
import { runCli } from '../../run-cli.ts';

async function put({ http }: PlaygroundNode, key: string): Promise<number> {
  const body = '{"value":1}';
  return (
    await fetch(`${http}/api/v1/kv/${key}`, { method: 'PUT', headers: { 'content-type': 'application/json' }, body })
  ).status;
}

/** What one node's management port tells about all of them. */
async function answered({ management }: PlaygroundNode): Promise<[string, boolean][]> {
  const { out, err } = await runCli(['cluster', 'status', '--json', '--management', new URL(management).host]);
  assert.notEqual(out, '', err);
  return (JSON.parse(out) as Overview).nodes.map((node) => [node.id, node.answered]);
}

test('three nodes serve; one that is killed is reported with its last lines; SIGTERM stops the rest and removes the data', async () => {
  // As `npx cairn` starts it.
  const environment = { npm_command: 'exec' };
  const playground = new PlaygroundProcess(['--nodes', '3', '--port', `${await localPort(12)}`], environment);
  const { directory: home, nodes } = await playground.ready();
  assert.deepEqual(
    nodes.map(({ id }) => id),
    ['n1', 'n2', 'n3'],
  );
  assert.equal(await put(nodes[0]!, 'a'), 200);
  assert.equal((await fetch(`${nodes[2]!.http}/api/v1/kv/a`)).status, 200);
  assert.deepEqual(
    await answered(nodes[0]!),
    nodes.map(({ id }) => [id, true]),
  );
  process.kill(nodes[1]!.pid, 'SIGKILL');
  await playground.says(/node n2 ended: signal SIGKILL\. Its last lines:\n {2}n2 \| \S+ info /);
  assert.match(
    playground.errorOutput,
    /To start it again: npx --no-install cairn serve --node-id n2 --data-dir \S+n2 /,
  );
  assert.deepEqual(
    await answered(nodes[2]!),
    nodes.map(({ id }) => [id, id !== 'n2']),
  );
  playground.child.kill('SIGTERM');
  assert.equal(await playground.exited, 0, playground.errorOutput);
  assert.ok(!existsSync(home));
  assert.deepEqual(
    nodes.map(({ pid }) => isAlive(pid)),
    [false, false, false],
  );
});
