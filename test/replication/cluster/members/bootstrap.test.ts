import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { initialReplicas } from '../../../../src/replication/cluster/members/bootstrap.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { SimNode } from '../../../server/node/sim-node.ts';

const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5'];
const PARTITIONS = 16;

/** By partition: its nodes as one of the founders has them, null where it has no replica. */
async function placesOn(machine: SimMachine, nodeId: string, isFlushed = false): Promise<(string | null)[]> {
  const cluster = FIVE.map((name) => ({ nodeId: name, host: name, port: 9091 }));
  const started = await SimNode.start(machine, { nodeId, cluster, partitions: PARTITIONS });
  if (isFlushed) await started.run(started.node.engine.flush());
  return started.node.host.groups.map(({ isPresent, raft }) => {
    assert.equal(isPresent, raft.configuration.members.length > 0);
    return isPresent ? raft.configuration.members.map((member) => `${member.id}=${member.nodeId}`).join() : null;
  });
}

test('five founders agree on the three of them that have each partition, and the others have nothing of it', async () => {
  const found = await Promise.all(FIVE.map((nodeId, i) => placesOn(SimMachine.first(new Prng(i)), nodeId)));
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const places = found.map((places) => places[partition]!);
    const [place, ...others] = new Set(places.filter((each) => each !== null));
    assert.equal(others.length, 0, `partition ${partition} has one configuration`);
    const holders = FIVE.filter((_, i) => places[i] !== null);
    assert.equal(place, holders.map((nodeId, i) => `${i + 1}=${nodeId}`).join());
    assert.equal(holders.length, 3);
  }
});

test('the first configurations are those of release 0.1.1, as each start computes them again', () => {
  const places = [1, 2, 3, 5, 9].flatMap((nodes) => {
    const members = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    return [1, 2, 3, 4, 5, 7].flatMap((replicationFactor) =>
      [1, 16, 64, 256].map((partitions) => initialReplicas({ members, partitions, replicationFactor })),
    );
  });
  assert.equal(createHash('sha256').update(JSON.stringify(places)).digest('hex').slice(0, 16), 'b987ee0a4d013ab1');
});

test('a start finds the places again, from what was flushed and from what was not', async () => {
  let machine = SimMachine.first(new Prng(1));
  const first = await placesOn(machine, 'n2', true);
  machine = machine.restart(new Prng(2));
  assert.deepEqual(await placesOn(machine, 'n2'), first);
});
