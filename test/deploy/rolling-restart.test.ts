import test from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { BusyClients } from './busy-clients.ts';
import { DeployedCluster } from './deployed-cluster.ts';
import { startLoadBalancer } from './load-balancer.ts';
import { restartUnderLoad } from './rolling-restart.ts';
import { missing } from './tool.ts';

const CLIENTS = 8;

test('a rolling restart behind deploy/haproxy.cfg fails no request', async (t) => {
  const obstacle = missing('haproxy');
  if (obstacle !== false) return t.skip(obstacle);
  const directory = temporaryDirectory(t);
  const cluster = await DeployedCluster.start(t, directory, { CAIRN_SHUTDOWN_NOTICE: '3s' });
  const clients = new BusyClients(await startLoadBalancer(t, 'haproxy', cluster.ports, directory), CLIENTS);
  t.after(() => clients.stop());
  await restartUnderLoad(cluster, clients);
  t.diagnostic(`${clients.answered} requests answered during three restarts`);
});
