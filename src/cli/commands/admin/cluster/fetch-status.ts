import type { ClusterStatus, NodeStatuses, ZoneStatus } from '../../../../base/cluster-json.ts';
import { isOldRelease, requireRelease } from '../../../../base/old-release.ts';
import * as calls from '../../../../client/management/calls.ts';
import { NotServingError, UsageError } from '../../../exit-code.ts';
import { AuthError } from '../../../../client/errors.ts';
import { checkRelease, errorOf, nodeUrl, reasonOf, type NodePort } from '../../../connect/call-http.ts';
import { fetchNode } from '../../../connect/fetch-node.ts';
import { MANAGEMENT_PORT, type ManagementPort } from '../../../connect/call-management.ts';
import { overviewOf, type Overview } from './overview.ts';

/**
 * Asks the nodes at these addresses, each of which asks all others. Several addresses help when the
 * nodes can't reach each other. Rejects with a NotServingError when none answers, and with an
 * AuthError when none lets this user in. A node that is too old counts as one that does not answer.
 */
export async function fetchOverview({ management, timeoutMs, ...access }: ManagementPort): Promise<Overview> {
  const listed = management.split(',').map((endpoint) => endpoint.trim());
  const endpoints = listed.some((endpoint) => endpoint !== '') ? listed.filter((endpoint) => endpoint !== '') : listed;
  const answers = new Map<string, ClusterStatus>();
  const unreachable = new Map<string, string>();
  const failures: { endpoint: string; reason: string }[] = [];
  const refusals: Error[] = [];
  const responses: NodeStatuses[] = [];
  await Promise.all(
    endpoints.map(async (address) => {
      try {
        const statuses = await fetchStatuses({ ...access, address, port: MANAGEMENT_PORT, timeoutMs });
        responses.push(statuses);
        for (const status of statuses.items) answers.set(`${status.clusterId} ${status.nodeId}`, status);
        for (const { id, reason } of statuses.unreachable) unreachable.set(id, reason);
      } catch (error) {
        if (error instanceof UsageError) throw error;
        if (error instanceof AuthError || isOldRelease(error)) refusals.push(error);
        const reason = reasonOf(error, MANAGEMENT_PORT, timeoutMs).replace(`${address}: `, '');
        failures.push({ endpoint: address, reason });
      }
    }),
  );
  if (answers.size === 0) {
    if (refusals[0] !== undefined) throw refusals[0];
    const reasons = failures.map(({ endpoint, reason }) => `${endpoint}: ${reason}`);
    throw new NotServingError(`no node answered; ${reasons.join('; ')}`);
  }
  const statuses = [...answers.values()].toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
  const clusters = new Map(statuses.map(({ clusterId, nodeId }) => [clusterId, nodeId]));
  if (clusters.size > 1) {
    throw new UsageError(
      `the addresses belong to ${clusters.size} different clusters: ${[...clusters.values()].join(', ')}`,
    );
  }
  const zones = zonesOf(responses);
  return { ...overviewOf(statuses, unreachable, failures), ...(zones !== undefined && { zones }) };
}

/** Prefers the response of the node that reaches the most other nodes. */
function zonesOf(responses: readonly NodeStatuses[]): ZoneStatus | undefined {
  return responses.toSorted((a, b) => b.items.length - a.items.length).find(({ zones }) => zones !== undefined)?.zones;
}

async function fetchStatuses(node: NodePort): Promise<NodeStatuses> {
  const url = nodeUrl(node, calls.getNodeStatuses.path);
  const answer = await fetchNode(url, { signal: AbortSignal.timeout(node.timeoutMs) }, node);
  if ([401, 403, 429, 503].includes(answer.status)) throw await errorOf(answer);
  const text = await answer.text();
  if (answer.status === 405) await checkRelease(node);
  if (!answer.ok) throw new Error(`this address is not a management port: it answers with status ${answer.status}`);
  const statuses = JSON.parse(text) as NodeStatuses;
  if (!Array.isArray(statuses.items) || !Array.isArray(statuses.unreachable))
    throw new Error('the response is not a list of nodes; check that this is a management port');
  // Older nodes among the others are shown, so that the status can guide a rolling upgrade.
  requireRelease(node.address, statuses.items[0]?.nodes[0]?.version);
  return statuses;
}
