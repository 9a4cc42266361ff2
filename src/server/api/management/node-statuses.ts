import type { ClusterStatus, NodeAnswers, NodeEntry, NodeStatuses } from '../../../base/cluster-json.js';
import { CairnError } from '../../../base/errors.js';
import { withRoundTripsOf } from '../../../replication/cluster/zones/zone-status.js';
import { encryptionProgress, reportsEncryption, usesEncryption } from './encryption-progress.js';

export function nodeStatuses(answers: NodeAnswers<ClusterStatus>): NodeStatuses {
  const [own, ...others] = answers.items;
  const otherZones = others.flatMap(({ zones }) => zones ?? []);
  const nodes = [
    ...answers.items.map(({ nodeId, nodes }) => ({ id: nodeId, answered: true, encryption: nodes[0]?.encryption })),
    ...answers.unreachable.map(({ id }) => ({ id, answered: false })),
  ].toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return {
    ...answers,
    ...(own?.zones && { zones: withRoundTripsOf(own.zones, otherZones) }),
    ...(usesEncryption(nodes) && { encryption: encryptionProgress(nodes) }),
  };
}

/** A healthy node answers at once, and one that hangs must not delay the answer. */
const ANSWER_MS = 1000;

/** Adds the encryption status of each node that has keys. A cluster without keys needs no request. */
export async function withEncryptionOfAll(
  status: ClusterStatus,
  ask: (nodeId: string, timeoutMs: number) => Promise<ClusterStatus>,
): Promise<ClusterStatus> {
  const complete = async (node: NodeEntry): Promise<NodeEntry> => {
    if (node.state !== 'connected' || node.encryption !== undefined || !reportsEncryption(node.highestVersion))
      return node;
    const answer = await ask(node.id, ANSWER_MS).catch(() => null);
    const encryption = answer?.nodes[0]?.encryption;
    return encryption === undefined ? node : { ...node, encryption };
  };
  return { ...status, nodes: await Promise.all(status.nodes.map(complete)) };
}

/** Asks all other nodes that `status` names. `own` is the answer of this node. */
export async function askAllNodes<Answer extends { readonly nodeId: string }>(
  status: ClusterStatus,
  own: Answer,
  ask: (nodeId: string, timeoutMs: number) => Promise<Answer>,
): Promise<NodeAnswers<Answer>> {
  const others = status.nodes.filter(({ id }) => id !== status.nodeId);
  const outcomes = await Promise.allSettled(others.map(({ id }) => ask(id, ANSWER_MS)));
  return {
    items: [own, ...outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []))],
    unreachable: outcomes.flatMap((outcome, i) =>
      outcome.status === 'rejected' ? [{ id: others[i]!.id, reason: reasonOf(outcome.reason as Error) }] : [],
    ),
  };
}

function reasonOf(error: Error): string {
  const code = error instanceof CairnError ? error.code : null;
  // The message of a lost request is written for writes, whose outcome would be unknown.
  if (code === 'deadline_exceeded') return `no answer within ${ANSWER_MS} ms`;
  if (code === 'not_implemented') return 'it runs an earlier release, which shows this only on its own management port';
  return error.message;
}
