import assert from 'node:assert/strict';
import { test } from 'node:test';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.ts';
import { BusyCluster } from './load.ts';
import { REQUESTS } from './requests.ts';

test('Rule busy-nodes-queue: 300 connections get no error from any data route of three nodes', async (t) => {
  const options = { nodes: 3, connections: 300, partitions: 4, requestTimeout: '60s' };
  const cluster = await BusyCluster.start(temporaryDirectory(t), options);
  afterwards(t, () => cluster.stop());
  await cluster.prepare();
  for (const route of Object.keys(REQUESTS)) {
    const { errors } = await cluster.repeat(route, 1);
    assert.equal(errors.length, 0, `${route}: ${errors[0]}`);
  }
});
