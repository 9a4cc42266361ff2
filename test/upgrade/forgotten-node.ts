// `--upgrade-data` trusts the operator to have stopped all nodes. These are the mistakes that an operator can make.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { TODAY, type Build } from './builds.ts';
import { checkCluster, checkSettled, namesOf, writeCluster, type ClusterShape } from './cluster-fixtures.ts';
import { nodesOf, type Nodes } from './nodes.ts';
import { LATER } from './stored-state.ts';
import { identityOf, UPGRADE_DATA } from './upgrade-data.ts';

const SHAPE: ClusterShape = { nodeCount: 3, fixedPartitions: 4, partitions: 4 };

export async function forgetNode(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, namesOf(SHAPE));
  const written = await writeCluster(nodes, old, SHAPE);

  await t.test("a new node of today's build does not enter the old cluster", async () => {
    await nodes.start(old, ['n1', 'n2']);
    const { code, out, err } = await nodes.failToStart(TODAY, 'n4');
    assert.notEqual(code, 0);
    assert.match(out + err, /cluster version/);
    assert.deepEqual(Object.keys(await statesOf(nodes)).sort(), namesOf(SHAPE));
    await nodes.stop('SIGKILL');
  });

  await t.test('two nodes are raised beside a node that runs the release', async () => {
    const { format } = identityOf(nodes, 'n3');
    nodes.launch(old, ['n3']);
    await nodes.untilAlive('n3');
    await nodes.start(TODAY, ['n1', 'n2'], UPGRADE_DATA);
    await nodes.ask('http', 'PUT', `/kv/${LATER}beside`, { body: { value: 1 } });
    assert.equal((await statesOf(nodes))['n3'], 'not_reached');
    await nodes.stop('SIGKILL', ['n3']);
    assert.equal(identityOf(nodes, 'n3').format, format);
    await checkCluster(nodes, written);
  });

  await t.test('that node is raised later, and catches up', async () => {
    await nodes.start(TODAY, ['n3'], UPGRADE_DATA);
    await checkSettled(nodes, SHAPE, written);
  });
}

/** The members as n1 sees them. */
async function statesOf(nodes: Nodes): Promise<Record<string, string>> {
  const status = await nodes.ask<{ nodes: { id: string; state: string }[] }>('management', 'GET', '/cluster');
  return Object.fromEntries(status.nodes.map(({ id, state }) => [id, state]));
}
