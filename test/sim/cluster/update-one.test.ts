import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { write } from '../../../sim/writing.ts';
import type { CairnError } from '../../../src/base/errors.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { parseUpdateOne } from '../../../src/server/api/http/request/filtered-write-body.ts';

const PARTITIONS = 2;

test('an updateOne whose search waits for a quorum fails with an error that clients retry', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: PARTITIONS });
  await world.start();
  const home = hashKey(Buffer.from('job:'), PARTITIONS);
  const leader = world.cluster.hosts.find((host) => world.group(host, home.partition).isServing)!;
  const request = parseUpdateOne(Buffer.from('{"prefix":"job:","filter":{},"update":{"$inc":{"n":1}}}'));
  world.cutOff(leader);
  const outcome = await world.run(
    write(leader.running!.node.service, { kind: 'updateOne', request, home, step: null }),
  );
  const { code, message } = outcome as CairnError;
  assert.equal(code, 'unavailable');
  assert.match(message, /the search did not end/);
  world.cluster.stopAll();
});
