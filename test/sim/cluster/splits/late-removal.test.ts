import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { requestSplit, started, untilSplit } from '../../../database/splits/splitting.ts';

test('a node that learns of the removal of its replica after the copy refuses no switch', async () => {
  const world = await started({ nodes: 4, groups: 1, replicationFactor: 3 });
  await world.untilLevelled();
  const late = world.cluster.hosts.find((each) => world.group(each, 0).role === 'follower')!;
  const { host, splits, membership } = late.running!.node;
  const group = world.group(late, 0);

  // The node hears nothing of its partition, so its replica still counts as current when the copy begins.
  let isDeaf = true;
  const [receive, leave] = [host.receive.bind(host), host.changes.leave.bind(host.changes)];
  host.receive = (from, messages) =>
    receive(
      from,
      messages.filter((message) => !isDeaf || message.group !== group.groupId),
    );
  host.changes.leave = (left) => !isDeaf && leave(left);
  await world.run(membership.request({ kind: 'state', nodeId: late.name, state: 'draining' }));
  await world.until('the replica is removed', () =>
    world.cluster.hosts.some((each) => {
      const { isServing, raft } = world.group(each, 0);
      return isServing && raft.configuration.member(group.raft.id) === undefined;
    }),
  );

  const refusals: unknown[] = [];
  const handle = splits.participant.handle.bind(splits.participant);
  splits.participant.handle = async (request) => {
    if (request.kind === 'flush' && group.isPresent) {
      isDeaf = false;
      throw new CairnError('split_refused', 'the replica has not left yet');
    }
    const handling = handle(request);
    if (request.kind === 'prepare') handling.catch((error: unknown) => refusals.push(error));
    return handling;
  };
  await requestSplit(world, 2);
  await untilSplit(world, 2);
  assert.equal(isDeaf, false);
  assert.deepEqual(refusals, []);
  world.cluster.stopAll();
});
