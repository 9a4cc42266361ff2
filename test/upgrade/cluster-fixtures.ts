// Clusters that a release below cluster version 20 has left killed. Their last node lags behind the others. They have
// few kinds of data, because the fixtures of single nodes have all kinds.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { LOWEST_VERSION } from '../../src/base/versions.ts';
import type { NodeIdentity } from '../../src/replication/cluster/members/node-identity.ts';
import type { SplitStatus } from '../../src/base/split-json.ts';
import { until } from '../integration/data-directory.ts';
import { buildOf, TODAY, type Build } from './builds.ts';
import { packFixture, unpackFixture } from './fixtures.ts';
import { nodesOf, type Nodes } from './nodes.ts';
import { RELEASES } from './releases.ts';
import { LATER, readState, type State } from './stored-state.ts';
import { identityOf, killAtIdentity } from './upgrade-data.ts';
import { checkUsers, writeUsers, type Users } from './users.ts';
import { answeredOf, flush, send, writeValues, type Answered } from './write-data.ts';

export interface ClusterShape {
  readonly nodeCount: number;
  /** The value of `--partitions`. By default, the release chooses. */
  readonly fixedPartitions?: number;
  /** The count that the operator expects, which includes a split that was requested. */
  readonly partitions: number;
  /** The nodes are killed when the first of them has reached this step of a split. */
  readonly split?: keyof typeof SPLIT_STEPS;
}

export interface WrittenCluster {
  readonly state: State;
  readonly users: Users;
  readonly answered: readonly Answered[];
}

const SPLIT_STEPS = {
  prepared: ({ split }: NodeIdentity) => split !== undefined,
  switched: ({ partitions }: NodeIdentity) => partitions > 1,
};
const REPLICAS = 3;

export const CLUSTER_FIXTURES: Readonly<Record<string, ClusterShape & { readonly release: string }>> = {
  'cluster-0.1.1': { release: '0.1.1', nodeCount: 3, fixedPartitions: 4, partitions: 4 },
  // Levelling moves replicas of this cluster. A new cluster of six nodes has 16 partitions, but this one must not split.
  'cluster-0.5.0': { release: '0.5.0', nodeCount: 6, partitions: 8 },
  'cluster-0.5.0-switched': { release: '0.5.0', nodeCount: 3, partitions: 4, split: 'switched' },
  'cluster-0.8.0-prepared': { release: '0.8.0', nodeCount: 3, partitions: 4, split: 'prepared' },
};

export function namesOf({ nodeCount }: ClusterShape): string[] {
  return Array.from({ length: nodeCount }, (_, i) => `n${i + 1}`);
}

/** Returns the file of the archive. */
export async function makeClusterFixture(name: string): Promise<string> {
  const shape = CLUSTER_FIXTURES[name]!;
  const build = await buildOf(RELEASES.find((release) => release.name === shape.release)!);
  return packFixture(name, namesOf(shape), async (nodes) => {
    const written = await writeCluster(nodes, build, shape);
    // This reserve of disk space has a megabyte of random bytes, and a node creates it again.
    for (const node of namesOf(shape)) fs.rmSync(join(nodes.directory(node), 'cairn.ballast.start'), { force: true });
    if (shape.split === undefined) return written;
    // The split is unfinished for sure only if a node has not reached the step, and no node is beyond the step.
    const identities = namesOf(shape).map((node) => identityOf(nodes, node));
    const isTooLate = shape.split === 'prepared' && identities.some(SPLIT_STEPS.switched);
    return isTooLate || identities.every(SPLIT_STEPS[shape.split]) ? null : written;
  });
}

/** Returns stopped nodes. */
export async function unpackCluster(t: TestContext, name: string): Promise<[Nodes, WrittenCluster]> {
  const shape = CLUSTER_FIXTURES[name]!;
  const nodes = await nodesOf(t, namesOf(shape));
  const written = unpackFixture<WrittenCluster>(name, nodes);
  nodes.partitions = shape.fixedPartitions ?? null;
  nodes.token = written.users.adminToken;
  // The nodes have new addresses. A node finishes a split only after its first announcement of its address has timed out.
  nodes.requestTimeout = '5s';
  return [nodes, written];
}

/** Starts the nodes, and leaves them killed. */
export async function writeCluster(nodes: Nodes, build: Build, shape: ClusterShape): Promise<WrittenCluster> {
  const names = namesOf(shape);
  nodes.partitions = shape.fixedPartitions ?? null;
  await nodes.start(build, names);
  const users = await writeUsers(nodes);
  const client = nodes.client(build);
  const answered: Answered[] = [];
  const write = async (prefix: string): Promise<void> => {
    await writeValues(client, prefix);
    for (const each of answeredOf(prefix)) answered.push({ ...each, answer: await send(nodes, each) });
  };
  await write('table:');
  await flush(nodes);
  // A split needs every node. There, a node lags by a step of the split.
  if (shape.split === undefined) await nodes.stop('SIGKILL', names.slice(-1));
  await write('log:');
  const state = await readState(client);
  if (shape.split === undefined) {
    await nodes.stop('SIGKILL');
  } else {
    const killed = killAtIdentity(nodes, SPLIT_STEPS[shape.split]);
    await nodes.ask('management', 'POST', '/cluster/split', { body: { partitions: shape.partitions } });
    await killed;
  }
  return { state, users, answered };
}

/** The nodes are ready. They must be at version 20, serve all that was written, and take writes. */
export async function checkCluster(nodes: Nodes, { state, users, answered }: WrittenCluster): Promise<void> {
  // An operator removes the flag as soon as a node is ready.
  for (const node of nodes.names) assert.equal(identityOf(nodes, node).clusterVersion, LOWEST_VERSION);
  const client = nodes.client(TODAY);
  assert.deepEqual(await readState(client), state);
  await checkUsers(nodes, users);
  for (const write of answered) assert.deepEqual(await send(nodes, write), write.answer);
  await Promise.all(Array.from({ length: 16 }, (_, i) => client.put(`${LATER}${i}`, i)));
}

/** All nodes run. The cluster must come to rest with the operator's partitions, and with all replicas caught up. */
export async function checkSettled(nodes: Nodes, shape: ClusterShape, { state }: WrittenCluster): Promise<void> {
  for (const node of nodes.names) {
    await until(`${node} sees ${shape.partitions} partitions at rest, with ${REPLICAS} replicas each`, async () => {
      const { partitions, members, splits } = await nodes.ask<Status>('management', 'GET', '/cluster', { node });
      const isWhole = partitions.every(
        ({ replicas, voters }) => replicas.length === REPLICAS && voters.length === REPLICAS,
      );
      const isAtRest = members.waiting + members.moving === 0 && splits.split === null;
      return partitions.length === shape.partitions && isWhole && isAtRest;
    });
    await nodes.untilCaughtUp(node);
  }
  const { planned } = await nodes.ask<SplitStatus>('management', 'GET', '/cluster/split');
  assert.equal(planned, undefined);
  // A stale read uses the replicas of the node that was behind.
  const lagging = nodes.client(TODAY, nodes.token, nodes.endpoints.slice(-1));
  assert.deepEqual(await readState(lagging, { consistency: 'stale' }), state);
}

interface Status {
  readonly partitions: readonly { readonly replicas: readonly string[]; readonly voters: readonly string[] }[];
  readonly members: { readonly waiting: number; readonly moving: number };
  readonly splits: SplitStatus;
}
