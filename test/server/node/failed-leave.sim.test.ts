import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { at, NodeWorld } from './node-world.ts';

type Response = 'fails' | 'draining' | 'drained';

const failures = (count: number): Response[] => Array.from({ length: count }, () => 'fails');

/** Removes n1, which responds to `leave` with `responses` and then as drained. Returns the number of requests. */
async function requestsUntilRemoval(t: TestContext, responses: readonly Response[]): Promise<number> {
  const world = new NodeWorld(t);
  let requests = 0;
  const prepareRemoval = (): boolean => {
    const response = responses[requests++];
    if (response === 'fails') throw new CairnError('overloaded', 'the node is busy');
    return response !== 'draining';
  };
  const cluster = ['n1', 'n2', 'n3'].map(at);
  for (const { nodeId } of cluster) await world.start(nodeId, { cluster, prepareRemoval });
  await world.until(() => world.nodes.get('n2')!.membership.map !== null);
  await world.removeFirst();
  return requests;
}

test('a leaving node is dropped after five of its leave requests have failed in a row', async (t) => {
  assert.equal(await requestsUntilRemoval(t, failures(20)), 5);
});

test('a removal waits for a node that responds between its failed leave requests', async (t) => {
  const responses: Response[] = [...failures(4), 'draining', ...failures(4), 'draining', 'drained'];
  assert.equal(await requestsUntilRemoval(t, responses), responses.length);
});
