import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../../../bench/runner/loopback.ts';
import type { ClusterStatus } from '../../../../src/base/cluster-json.ts';
import type { Overview } from '../../../../src/cli/commands/admin/cluster/overview.ts';
import { clusterStatus } from '../../../../src/server/api/management/cluster-status.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { runCli, type Ran } from '../../run-cli.ts';

interface GroupPart {
  readonly leader: string | null;
  readonly term?: number;
  /** Of the node that answers, when it leads. */
  readonly followerLags?: Readonly<Record<string, number>>;
}

/** What a node of the cluster n1, n2, n3 answers. */
function answerOf(nodeId: string, groups: readonly GroupPart[], unreached: readonly string[] = []): ClusterStatus {
  const status = new MemoryService().status();
  const others = ['n1', 'n2', 'n3'].filter((id) => id !== nodeId);
  return clusterStatus(
    {
      ...status,
      nodeId,
      partitions: groups.map(({ leader, term = 1, followerLags = {} }, partition) => ({
        ...status.partitions[0]!,
        partition,
        leader: leader ?? '',
        role: leader === nodeId ? 'leader' : 'follower',
        term,
        followers: Object.entries(followerLags).map(([id, lagEntries]) => ({
          nodeId: id,
          state: 'replicate',
          lagEntries,
        })),
      })),
      peers: others.map((id) => ({ nodeId: id, isUp: !unreached.includes(id), roundTripMs: 0.5 })),
    },
    true,
    null,
  );
}

/** A management port that answers so; its host:port. */
async function serve(t: TestContext, answer: object, code = 200): Promise<string> {
  const server = createServer((_, response) => {
    response.writeHead(code, { 'content-type': 'application/json', connection: 'close' });
    response.end(JSON.stringify(answer));
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** The management port of a node that got these answers from the nodes n1, n2, n3. */
function node(t: TestContext, ...items: readonly ClusterStatus[]): Promise<string> {
  const unreachable = ['n1', 'n2', 'n3']
    .filter((id) => items.every(({ nodeId }) => nodeId !== id))
    .map((id) => ({ id, reason: 'there is no connection' }));
  return serve(t, { items, unreachable });
}

function status(endpoints: readonly string[], ...flags: readonly string[]): Promise<Ran> {
  return runCli(['cluster', 'status', '--management', endpoints.join(','), ...flags]);
}

test('one address shows all nodes, each as it knows itself', async (t) => {
  const leaders = ['n1', 'n2', 'n3'];
  const answers = leaders.map((nodeId) =>
    answerOf(
      nodeId,
      leaders.map((leader) => ({ leader, ...(leader === nodeId ? { followerLags: { n9: 3 } } : {}) })),
    ),
  );
  const { code, out, err } = await status([await node(t, ...answers)]);
  assert.deepEqual([code, err], [0, '']);
  for (const id of leaders) assert.match(out, new RegExp(`^${id} +serving +1 `, 'm'));
  assert.match(out, /3 partitions: each with a leader, terms 1 to 1, at most 3 entries behind\n/);
  assert.doesNotMatch(out, /no answer/);
});

test('a node that does not answer is shown with the reason; what only it knows is said to be unknown', async (t) => {
  const n1 = await node(
    t,
    answerOf('n1', [{ leader: 'n1', followerLags: { n2: 0, n3: 4 } }, { leader: 'n2' }], ['n3']),
  );
  const { code, out, err } = await status([n1]);
  assert.deepEqual([code, err], [0, '']);
  assert.match(out, /^n1 +serving +1 +- /m);
  assert.match(out, /^n2 +connected +1 +0\.5 ms +-/m);
  assert.match(out, /^n3 +not reached +0 /m);
  assert.match(out, /2 partitions: each with a leader, terms 1 to 1, at most 4 entries behind \(lag of 1 not known/);
  assert.match(out, /^no answer from n3: there is no connection$/m);
});

test('with a node down the cause comes first, and partitions that only lack this node are not listed', async (t) => {
  const groups = Array.from({ length: 64 }, () => ({ leader: 'n1', followerLags: { n2: 0, n3: 4 } }));
  const n1 = await node(t, answerOf('n1', groups, ['n3']), answerOf('n2', groups, ['n3']));
  const { out } = await status([n1]);
  assert.match(out, /^no answer from n3: there is no connection\n/);
  assert.doesNotMatch(out, /PARTITION/);
  assert.equal((await status([n1], '--partitions')).out.match(/^\d+ +n1 .* n2 0, n3 4$/gm)?.length, 64);
});

test('of many partitions in trouble the worst five are listed', async (t) => {
  const groups = Array.from({ length: 64 }, (_, i) => ({ leader: i === 9 ? null : 'n1', followerLags: { n2: i } }));
  const { out } = await status([await node(t, answerOf('n1', groups))]);
  assert.deepEqual(out.match(/^\d+(?=  )/gm), ['9', '63', '62', '61', '60']);
  assert.match(out, /\nand 58 more; --partitions lists all\n$/);
});

test('several nodes make one picture: each knows itself, a later term counts more than an earlier one', async (t) => {
  const n1 = await node(t, answerOf('n1', [{ leader: 'n1', term: 4, followerLags: { n2: 9 } }]));
  const n2 = await node(t, answerOf('n2', [{ leader: 'n2', term: 5, followerLags: { n1: 2, n3: 0 } }]));
  const { code, out } = await status([n2, n1], '--json');
  assert.equal(code, 0);
  const { nodes, groups } = JSON.parse(out) as Overview;
  assert.deepEqual(
    nodes.map(({ id, state, answered, partitionsLed }) => [id, state, answered, partitionsLed]),
    [
      ['n1', 'serving', true, 0],
      ['n2', 'serving', true, 1],
      ['n3', 'connected', false, 0],
    ],
  );
  assert.deepEqual(
    groups.map(({ leader, term, followers }) => [leader, term, followers?.map(({ lag }) => lag)]),
    [['n2', 5, [2, 0]]],
  );
});

test('while partitions move, the newest map says how many are left, for each node and in all', async (t) => {
  const member = { state: 'active', weight: 1, address: 'a:1' } as const;
  const answer = (nodeId: string, epoch: number, waiting: number): ClusterStatus => ({
    ...answerOf(nodeId, [{ leader: 'n1' }]),
    members: {
      epoch,
      waiting,
      moving: 2,
      nodes: [
        { ...member, id: 'n1', toCome: 0, toGo: 9 },
        { ...member, id: 'n3', toCome: waiting + 2, toGo: 0 },
      ],
    },
  });
  const [n1, n2] = await Promise.all([node(t, answer('n1', 4, 30)), node(t, answer('n2', 5, 10))]);
  const { out } = await status([n1, n2]);
  assert.match(out, /^NODE .* SIZE +TO COME +TO GO$/m);
  assert.match(out, /^n1 .* 0 +9$/m);
  assert.match(out, /^n3 .* 12 +0$/m);
  assert.match(out, /^partitions that move to other nodes: 2 now, 10 waiting$/m);
  const { waiting, moving } = JSON.parse((await status([n1], '--json')).out) as Overview;
  assert.deepEqual([waiting, moving], [30, 2]);
  assert.doesNotMatch((await status([await node(t, answerOf('n1', [{ leader: 'n1' }]))])).out, /TO COME|that move/);
});

test('a partition without a leader is shown and makes the exit code 6', async (t) => {
  const n1 = await node(t, answerOf('n1', [{ leader: null, term: 7 }, { leader: 'n1' }]));
  const { code, out, err } = await status([n1]);
  assert.equal(code, 6);
  assert.match(out, /2 partitions: 1 WITHOUT A LEADER/);
  assert.match(out, /^0 +none +7 /m);
  assert.match(err, /1 of 2 partitions has no leader/);
  assert.equal((await status([n1], '-o', 'raw')).out, '0\t-\t7\t-\n1\tn1\t1\t0\n');
});

test('a node that does not answer is named; none that answers is exit code 6', async (t) => {
  const n1 = await node(t, answerOf('n1', [{ leader: 'n1' }]));
  const gone = `127.0.0.1:${await localPort()}`;
  const some = await status([n1, gone], '--partitions');
  assert.equal(some.code, 0);
  assert.ok(some.out.includes(`no answer from ${gone}: nothing is listening there`));
  assert.match(some.out, /^0 +n1 /m);
  const none = await status([gone]);
  assert.deepEqual([none.code, none.out], [6, '']);
  assert.ok(none.err.includes(`no node answered; ${gone}: nothing is listening there`));
});

test('the reason of a node that cannot serve the status is passed on', async (t) => {
  const { code, err } = await status([await serve(t, { code: 'unavailable', detail: 'the rights are too old' }, 503)]);
  assert.equal(code, 6);
  assert.match(err, /the rights are too old/);
});

test('another port than a management port, another cluster and a wrong address are told', async (t) => {
  const other = await serve(t, { code: 'route_not_found' }, 404);
  const wrong = await status([other]);
  assert.equal(wrong.code, 6);
  assert.match(wrong.err, /not a management port: it answers with status 404/);
  const binary = (await startServer(t)).server.port;
  assert.match((await status([`127.0.0.1:${binary}`])).err, /this address does not speak HTTP/);
  const n1 = await node(t, answerOf('n1', [{ leader: 'n1' }]));
  assert.equal((await runCli(['cluster', 'status', '--endpoints', n1])).code, 0);
  const stranger = await node(t, { ...answerOf('n2', [{ leader: 'n2' }]), clusterId: 'other' });
  assert.equal((await status([n1, stranger])).code, 2);
  assert.equal((await status(['not a host'])).code, 2);
});

test('watch looks again and goes on while there is no leader; the last look gives the exit code', async (t) => {
  const n1 = await node(t, answerOf('n1', [{ leader: null }]));
  const { code, out, err } = await status([n1], '--watch', '--interval', '0.01', '--times', '3', '--json');
  assert.equal(code, 6);
  assert.equal(out.trim().split('\n').length, 3);
  assert.equal(err.trim().split('\n').length, 3);
});

test('the status names a slow node and the cause', async (t) => {
  const answer = answerOf('n1', [{ leader: 'n1' }]);
  const slow = { cause: 'log', isRecovering: false } as const;
  const nodes = answer.nodes.map((entry) => (entry.id === 'n2' ? { ...entry, slow } : entry));
  const { code, out } = await runCli(['cluster', 'status', '--management', await node(t, { ...answer, nodes })]);
  assert.equal(code, 0);
  assert.match(out, /^n2 has slow disk writes\.[^]*^n2 +connected, slow /m);
});

test('the status names a broken link, and does not call the node behind it down', async (t) => {
  const answer = answerOf('n1', [{ leader: 'n1' }]);
  const behind = { state: 'not_reached', brokenLinks: ['n1'] } as const;
  const nodes = answer.nodes.map((entry) => (entry.id === 'n2' ? { ...entry, ...behind } : entry));
  const { out } = await runCli(['cluster', 'status', '--management', await node(t, { ...answer, nodes })]);
  assert.match(out, /^n2 has a broken link to n1\.[^]*^n2 +not reached, broken link /m);
  assert.doesNotMatch(out, /a node that is down/);
});

test('the status has the partitions of the nodes that have finished a split', async (t) => {
  const before = await node(t, answerOf('n1', [{ leader: null, term: 9 }]));
  const after = await node(t, answerOf('n2', [{ leader: 'n2' }, { leader: 'n2' }]));
  const { code, out } = await runCli(['cluster', 'status', '--management', `${before},${after}`]);
  assert.deepEqual([code, /2 partitions: each with a leader, terms 1 to 1/.test(out)], [0, true]);
});

test('the status of a single partition does not count partitions', async (t) => {
  const management = await node(t, answerOf('n1', [{ leader: null }]));
  const { out, err } = await runCli(['cluster', 'status', '--management', management]);
  assert.match(out, /the only partition has no leader and cannot serve\n[^]*1 partition: WITHOUT A LEADER/);
  assert.match(err, /the only partition has no leader/);
});
