import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { localPort } from '../../../../bench/runner/loopback.ts';
import type { Overview } from '../../../../src/cli/commands/admin/cluster/overview.ts';
import { examples } from '../../../../src/cli/commands/dev/playground-command.ts';
import { openHome } from '../../../../src/cli/commands/dev/playground/home.ts';
import type { PlaygroundNode } from '../../../../src/cli/commands/dev/playground/playground.ts';
import { zoneList } from '../../../../src/cli/commands/dev/playground/zones.ts';
import { afterwards, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { PlaygroundProcess } from '../../playground-process.ts';
import { runCli, type Ran } from '../../run-cli.ts';

test('a playground with zones, as the commands show it before and after the loss of one', async (t) => {
  const flags = ['--zones', 'eu,us,ap', '--port', `${await localPort(12)}`, '--', '--partitions', '4'];
  const playground = new PlaygroundProcess(flags);
  afterwards(t, () => {
    playground.child.kill('SIGTERM');
    return playground.exited;
  });
  const { nodes } = await playground.ready();
  const { host: management, port } = new URL(nodes[0]!.management);
  const cairn = (...words: string[]): Promise<Ran> => runCli([...words, '--management', management]);
  const doctor = ['doctor', '--data-dir', temporaryDirectory(t), '--syncs', '1', '--ports', port];
  // On a busy machine a connection may be lost for a moment.
  const prints = (words: string[], pattern: RegExp): Promise<void> =>
    until(`cairn ${words.join(' ')} prints ${pattern}`, async () => {
      const { out, err } = await cairn(...words);
      return pattern.test(out + err);
    });

  await t.test('nodes are listed with their zones', async () => {
    await prints(
      ['cluster', 'status'],
      /^ZONE +NODE .*\nap +n3 .*\neu +n1 .*\nus +n2 [^]*\nAny one zone may fail\.\n/m,
    );
    await prints(['cluster', 'status'], /^ZONE +NODES UP .* TO us\nap +1 of 1 +\d +yes +- +[\d.]+ ms +[\d.]+ ms\n/m);
    await prints(['node', 'list'], /^NODE +STATE +WEIGHT +ADDRESS +ZONE\nn1 .* eu\n/);
    await prints(doctor, /^zone loss +ok +Any one zone may fail\.$/m);
  });

  await t.test('Tab completes the zones of the cluster', async () => {
    const line = `--line=cairn --management ${management} cluster leader-zone --timeout-ms 30s e`;
    assert.equal((await runCli(['completion', 'bash', line])).out, 'words\neu\tn1\n');
  });

  await t.test('the leader zone is set, shown and unset', async () => {
    await prints(['cluster', 'leader-zone', 'us', '-o', 'json'], /^{"zone":"us"}\n$/);
    await prints(['cluster', 'leader-zone', '-o', 'raw'], /^us\n$/);
    await prints(['cluster', 'status'], /^us +1 of 1 +4 [^]* The leader zone is us\.\n/m);
    await prints(['cluster', 'leader-zone', 'mars'], /^error: .*no zone "mars" \(its zones: ap, eu, us\)/);
    assert.equal((await cairn('cluster', 'leader-zone', 'us', '--unset')).code, 2);
    await prints(['cluster', 'leader-zone', '--unset', '-o', 'json'], /^{"zone":null}\n$/);
    await prints(['cluster', 'leader-zone'], /^LEADER ZONE\n-\nThe zones are ap, eu, us\.\n$/);
  });

  await t.test('status, doctor and metrics agree on the loss', async () => {
    process.kill(nodes[2]!.pid, 'SIGKILL');
    await playground.says(/To start it again: .* --zone ap /);
    await prints(['cluster', 'status'], /\nZone ap does not answer\. Zones eu and us must not fail\.\n/);
    await prints(doctor, /warning: Zones eu and us must not fail: without eu, 4 partitions and the meta group would/);
    const { nodes: seen } = JSON.parse((await cairn('cluster', 'status', '--json')).out) as Overview;
    assert.equal(seen[2]!.zone, 'ap', 'the zone of a node that is down');
    const metrics = await (await fetch(`${nodes[0]!.management}/metrics`)).text();
    assert.match(metrics, /^cairn_zone_may_fail{.*zone="us"} 0$/m);
    assert.match(metrics, /^cairn_zone_nodes{.*zone="ap",state="down"} 1$/m);
  });
});

test('the playground refuses zones that it could not give its nodes', async (t) => {
  const used = temporaryDirectory(t);
  writeFileSync(join(used, 'playground.json'), '{"nodes":[{"http":0,"management":0,"client":0,"peer":0}]}');
  assert.throws(() => zoneList('a,,b', 9), /expected names with commas/);
  assert.throws(() => zoneList('a,b,a', 9), /the zone "a" is listed twice/);
  assert.throws(() => zoneList('a b', 9), /letters, digits/);
  assert.throws(() => zoneList('a,b,c', 2), /expected at most 2 zones/);
  const home = {
    directory: null,
    keep: false,
    nodes: undefined,
    defaultNodes: 3,
    firstPort: 0,
    zones: ['a', 'b', 'c'],
  };
  await assert.rejects(openHome({ ...home, nodes: 2 }), /--nodes 2: expected at least 3, one for each zone/);
  await assert.rejects(openHome({ ...home, directory: used }), /has a playground with no zones/);
});

test('the playground prints the command that kills a whole zone', () => {
  const nodes = ['a', 'b', 'c', 'a', 'b', 'c'].map(
    (zone, i) => ({ id: `n${i + 1}`, zone, pid: 100 + i }) as PlaygroundNode,
  );
  assert.match(examples(nodes, 'cairn'), /\n {2}kill -9 102 105 +# zone c dies/);
});
