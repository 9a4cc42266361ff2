import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../../../bench/runner/loopback.ts';
import { clusterStatus } from '../../../../src/server/api/management/cluster-status.ts';
import type { Overview } from '../../../../src/cli/commands/admin/cluster/overview.ts';
import { run } from '../../../../src/cli/program.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';
import { runCli, type Ran } from '../../run-cli.ts';

/** The highest version of a node. The first node is the one that the command asks. */
type Runs = number | 'silent';

interface Cluster {
  readonly management: string;
  /** How often POST /api/v1/cluster/upgrade has come. */
  readonly upgrades: () => number;
  cairn(...commandLine: readonly string[]): Promise<Ran>;
}

/** The management port of a cluster of n1, n2 and so on, with releases that no build of today can stand for. */
async function cluster(
  t: TestContext,
  clusterVersion: number,
  nodes: readonly Runs[],
  raisedTo = Math.min(...nodes.map(Number)),
): Promise<Cluster> {
  const ids = nodes.map((_, i) => `n${i + 1}`);
  const items = nodes.flatMap((runs, i) => {
    if (runs === 'silent') return [];
    const peers = ids
      .toSpliced(i, 1)
      .map((nodeId) => ({ nodeId, isUp: nodes[ids.indexOf(nodeId)] !== 'silent', roundTripMs: 1 }));
    const status = clusterStatus({ ...new MemoryService().status(), nodeId: ids[i]!, peers }, true, null);
    const own = { ...status.nodes[0], version: runs < 20 ? '0.8.0' : '0.11.0', highestVersion: runs };
    return { ...status, clusterVersion, nodes: [own, ...status.nodes.slice(1)] };
  });
  const unreachable = ids.filter((_, i) => nodes[i] === 'silent').map((id) => ({ id, reason: 'no connection' }));
  let upgrades = 0;
  const answerTo = (request: string): [status: number, body: object] => {
    if (request === 'GET /api/v1/cluster/nodes') return [200, { items, unreachable }];
    if (request !== 'POST /api/v1/cluster/upgrade') return [404, {}];
    upgrades++;
    if (unreachable.length > 0) return [409, { code: 'upgrade_refused', detail: 'a node does not answer' }];
    return [200, { version: raisedTo }];
  };
  const server = createServer(({ method, url }, response) => {
    const [status, body] = answerTo(`${method} ${url}`);
    response.writeHead(status, { 'content-type': 'application/json', connection: 'close' }).end(JSON.stringify(body));
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const management = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { management, upgrades: () => upgrades, cairn: (...words) => runCli([...words, '--management', management]) };
}

test('the status says how far an upgrade has come', async (t) => {
  const steps: [number, Runs[], string][] = [
    [19, [20, 19, 19], 'cluster version 19; for version 20, restart n2, n3 with the new release'],
    [19, [20, 'silent'], 'cluster version 19; the nodes that answer can run 20: see `cairn cluster upgrade`'],
    [19, [21, 20], 'cluster version 19; all nodes can run 20: see `cairn cluster upgrade`'],
    [20, [20, 'silent'], 'cluster version 20'],
  ];
  for (const [version, nodes, line] of steps) {
    const { code, out } = await (await cluster(t, version, nodes)).cairn('cluster', 'status');
    const lines = out.split('\n');
    assert.deepEqual([code, lines[lines.findIndex((each) => each.includes(', revision ')) + 1]], [0, line]);
  }
});

test('the status has the release and the highest version of each node', async (t) => {
  const { cairn } = await cluster(t, 19, [20, 19, 'silent']);
  assert.match(
    (await cairn('cluster', 'status')).out,
    /VERSION +CAN RUN .*\nn1 .* 0\.11\.0 +20 .*\nn2 .* 0\.8\.0 +19 /,
  );
  const { clusterVersion, nodes } = JSON.parse((await cairn('cluster', 'status', '--json')).out) as Overview;
  assert.deepEqual([clusterVersion, ...nodes.map(({ highestVersion }) => highestVersion)], [19, 20, 19, undefined]);
});

test('a person is asked before the way back ends', async (t) => {
  const { management, upgrades } = await cluster(t, 19, [20, 20]);
  const asked = async (answer: string): Promise<number> => {
    const stdin = Object.assign(Readable.from([Buffer.from(answer)]), { isTTY: true });
    const terminal = { stdin, stderr: new PassThrough(), stdout: new PassThrough(), environment: {} };
    const code = await run(['cluster', 'upgrade', '--management', management], terminal);
    assert.match(String(terminal.stderr.read()), /^No node can go back .*\nRaise .* from version 19 to 20\? \[y\/N\] /);
    return code;
  };
  assert.deepEqual([await asked('n\n'), await asked(''), upgrades()], [1, 1, 0]);
  assert.deepEqual([await asked('y\n'), upgrades()], [0, 1]);
});

test('a script needs --yes', async (t) => {
  const { cairn, upgrades } = await cluster(t, 19, [20, 20]);
  const refused = await cairn('cluster', 'upgrade');
  assert.deepEqual([refused.code, upgrades()], [2, 0]);
  assert.match(refused.err, /pass --yes/);
  const { code, out } = await cairn('cluster', 'upgrade', '--yes', '-o', 'json');
  assert.deepEqual([code, out, upgrades()], [0, '{"version":20}\n', 1]);
});

test('an upgrade that is done may be repeated', async (t) => {
  const { cairn, upgrades } = await cluster(t, 20, [20, 20]);
  const { code, out, err } = await cairn('cluster', 'upgrade', '--yes', '-o', 'raw');
  assert.deepEqual([code, out, upgrades()], [0, '20\n', 0]);
  assert.match(err, /^Nothing was changed/);
});

test('a node of the old release, or a silent one, ends the upgrade with exit code 4', async (t) => {
  const cases: [Runs[], RegExp][] = [
    [[20, 19], /restart n2 with the new release/],
    [[20, 'silent'], /a node does not answer/],
  ];
  for (const [nodes, reason] of cases) {
    const { code, out, err } = await (await cluster(t, 19, nodes)).cairn('cluster', 'upgrade', '--yes');
    assert.deepEqual([code, out], [4, '']);
    assert.match(err, reason);
  }
});

test('an old release that appears behind the status ends the upgrade with exit code 4', async (t) => {
  const { code, out, err } = await (await cluster(t, 19, [20, 20], 19)).cairn('cluster', 'upgrade', '--yes');
  assert.deepEqual([code, out], [4, '']);
  assert.match(err, /expected cluster version 20 after the upgrade, found 19/);
});

test('doctor warns of an upgrade that is not finished, and of an unreachable node', async (t) => {
  const cases: [number, Runs[], RegExp][] = [
    [19, [19], /^warn\tcluster version\t.*this node runs release 0\.8\.0, but/m],
    [19, [20, 20], /^warn\tcluster version\t.*all nodes can run 20: see `cairn cluster upgrade`$/m],
    [20, [20, 20], /^ok\tcluster version\tcluster version 20$/m],
    [20, [20, 'silent'], /^warn\tnodes\tUnreachable: n2\./m],
  ];
  for (const [version, nodes, finding] of cases) {
    const { cairn } = await cluster(t, version, nodes);
    const { code, out } = await cairn(
      'doctor',
      '--data-dir',
      tmpdir(),
      '--syncs',
      '1',
      '--ports',
      String(await localPort()),
      '-o',
      'raw',
    );
    assert.equal(code, 0);
    assert.match(out, finding);
  }
});

test('without --management, doctor needs neither a cluster nor a token', async () => {
  const commandLine = ['doctor', '--data-dir', tmpdir(), '--syncs', '1', '--ports', String(await localPort())];
  const { code, out } = await runCli([...commandLine, '--token-file', join(tmpdir(), 'cairn-absent-token')]);
  assert.equal(code, 0);
  assert.doesNotMatch(out, /cluster version/);
});
