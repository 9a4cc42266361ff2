import { CairnError } from '../../../src/base/errors.ts';
import type { PreparedSplit, Seal } from '../../../src/replication/cluster/members/split-state.ts';
import { NO_MEMBER } from '../../../src/replication/raft/entry.ts';
import type { Node } from '../../../src/server/node/node.ts';
import {
  ATTACHMENTS,
  CLUSTER_DATA,
  EXPIRIES,
  INDEXES,
  LATEST,
  RETRIES,
  spaceOf,
  TRANSACTIONS,
  USER_DATA,
} from '../../../src/storage/lsm/row-key.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { childrenProblem, type ScannedRow } from '../../checkers/split-children.ts';

const WITH_HISTORY = [USER_DATA, CLUSTER_DATA, TRANSACTIONS, EXPIRIES, INDEXES, ATTACHMENTS];
/** The past revisions that are compared, as distances from the seal in microseconds. */
const AGES = [0, 100_000, 500_000, 2_000_000];

/**
 * Checks rule children-equal-their-parent, and that no intent is open at a seal. Call it in the step in which the node
 * has prepared the split: all scans open at once, because writes resume after an abort. Resolves with the number of
 * compared rows.
 */
export async function compareChildren(node: Node, split: PreparedSplit): Promise<number> {
  const { engine, host } = node;
  const comparisons = split.parents
    .filter(({ memberId }) => memberId !== NO_MEMBER)
    .flatMap((seal) => {
      const revisions = new Set(AGES.map((age) => Math.max(engine.history.floor, seal.revision - age)));
      return [
        checkNoIntent(node, seal),
        compare(node, split, seal.partition, { namespace: RETRIES, at: LATEST, expiryAt: host.now() }),
        ...[...revisions].flatMap((at) =>
          WITH_HISTORY.map((namespace) => compare(node, split, seal.partition, { namespace, at, expiryAt: at })),
        ),
      ];
    });
  const counts = await Promise.all(comparisons.map((comparison) => comparison.catch(zeroIfDamaged)));
  return counts.reduce((sum, count) => sum + count, 0);
}

interface View {
  readonly namespace: number;
  readonly at: number;
  readonly expiryAt: number;
}

async function compare(node: Node, split: PreparedSplit, partition: number, view: View): Promise<number> {
  const childCount = split.to / split.parents.length;
  const partitions = Array.from({ length: childCount }, (_, i) => partition * childCount + i);
  const [parent, ...rows] = await Promise.all([
    scan(node, node.host.groups[partition]!.replicaId, view),
    ...partitions.map((child) => scan(node, split.firstReplicaId + child, view)),
  ]);
  const children = new Map(partitions.map((child, i) => [child, rows[i]!]));
  const problem = childrenProblem({ namespace: view.namespace, parent, children }, split.to);
  if (problem === null) return parent.length;
  const where = `${node.identity.nodeId}, parent ${partition}, namespace ${view.namespace} @${view.at}`;
  throw new InvariantViolation('children-equal-their-parent', `${where}: ${problem}`);
}

async function checkNoIntent(node: Node, { partition, revision }: Seal): Promise<number> {
  const view = { namespace: TRANSACTIONS, at: revision, expiryAt: revision };
  const rows = await scan(node, node.host.groups[partition]!.replicaId, view);
  if (!rows.some(({ key }) => key.toString('latin1').startsWith('lock/'))) return 0;
  throw new InvariantViolation('nothing-follows-a-seal', `partition ${partition} has an intent at its seal`);
}

async function scan({ engine }: Node, replicaId: number, { namespace, ...times }: View): Promise<ScannedRow[]> {
  const spaces = [spaceOf(replicaId, namespace)];
  const cursor = engine.scan({ spaces, startKey: new Uint8Array(0), endKey: null, ...times });
  const rows: ScannedRow[] = [];
  try {
    while (!cursor.seekToFirst()) await cursor.load();
    while (cursor.valid) {
      const { key, keyStart, keyLength, revision, value, valueStart, valueLength } = cursor;
      const record = Buffer.from(value.subarray(valueStart, valueStart + valueLength));
      rows.push({ key: Buffer.from(key.subarray(keyStart, keyStart + keyLength)), revision, record });
      while (!cursor.next()) await cursor.load();
    }
    return rows;
  } finally {
    cursor.close();
  }
}

function zeroIfDamaged(error: unknown): number {
  if (error instanceof CairnError && error.code === 'corruption') return 0;
  throw error;
}
