import { xxHash32 } from '../../src/base/hash.ts';
import { partitionOf } from '../../src/base/placement.ts';
import { isAbsentAt } from '../../src/storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../src/storage/lsm/row-key.ts';
import type { Group } from '../../src/replication/groups/group.ts';
import { MAX_REVISION } from '../../src/replication/groups/revision-clock.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import type { SimCluster } from './sim-cluster.ts';

/** Whether all nodes are up, and have applied all entries of their leaders. */
export function areLevel({ hosts, groups }: SimCluster): boolean {
  if (hosts.some(({ running }) => running?.node.host.groups.length !== groups)) return false;
  return Array.from({ length: groups }, (_, partition) => {
    const replicas = hosts.map(({ running }) => running!.node.host.groups[partition]!).filter(isPresent);
    const last = replicas.find((replica) => replica.isServing)?.raft.lastIndex;
    return last !== undefined && replicas.every((replica) => replica.appliedIndex === last);
  }).every(Boolean);
}

function isPresent(group: Group): boolean {
  return group.isPresent;
}

/** Checks that replicas which have applied the same entries hold the same data. */
export async function checkSameState({ hosts, groups }: SimCluster, keys: readonly string[]): Promise<void> {
  for (const name of keys) {
    const key = Buffer.from(name);
    const hash = xxHash32(key, 0, key.length);
    const partition = partitionOf(key, 0, key.length, hash, groups);
    const holders = hosts.filter(({ running }) => running!.node.host.groups[partition]!.isPresent);
    const found = await Promise.all(
      holders.map(async ({ running, name: node }) => {
        const { engine, host } = running!.node;
        const version = await engine.read(spaceOf(host.groups[partition]!.replicaId, USER_DATA), key, hash, LATEST);
        // A replica may have dropped a tombstone or an expired version that another one still
        // holds.
        const isAbsent = version === null || isAbsentAt(version.record, 0, MAX_REVISION);
        const text = isAbsent ? 'nothing' : `@${version.revision} ${Buffer.from(version.record).toString('latin1')}`;
        return { node, text };
      }),
    );
    const [first] = found;
    const other = found.find(({ text }) => text !== first!.text);
    if (other === undefined) continue;
    const what = `${first!.node} holds ${first!.text}, ${other.node} holds ${other.text}`;
    throw new InvariantViolation('state machine safety', `partition ${partition}, key ${name}: ${what}`);
  }
}
