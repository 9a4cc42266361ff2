import assert from 'node:assert/strict';
import type { BusyClients } from './busy-clients.ts';
import { NODES, type DeployedCluster } from './deployed-cluster.ts';

/** Restarts one node after the other, then stops the clients. Asserts that no request of theirs has failed. */
export async function restartUnderLoad(cluster: DeployedCluster, clients: BusyClients): Promise<void> {
  for (const name of NODES) {
    const before = clients.answered;
    assert.equal(await cluster.stopNode(name, 'SIGTERM'), 0);
    await cluster.startNode(name);
    assert.ok(clients.answered > before, `nothing was answered while ${name} restarted`);
  }
  await clients.stop();
  assert.deepEqual(clients.failures, []);
}
