import type { ClusterStatus, NodeStatuses, ZoneStatus } from '../../../../base/cluster-json.js';
import * as calls from '../../../../client/management/calls.js';
import { NotServingError, UsageError } from '../../../exit-code.js';
import { AuthError } from '../../../../client/errors.js';
import { errorOf, nodeUrl, reasonOf } from '../../../connect/call-http.js';
import { fetchNode } from '../../../connect/fetch-node.js';
import type { AccessOptions } from '../../../connect/token-option.js';
import { MANAGEMENT_PORT, type ManagementPort } from '../../../connect/call-management.js';
import { overviewOf, type Overview } from './overview.js';

/**
 * Asks the nodes at these addresses, each of which asks all others. Several addresses help when the
 * nodes can't reach each other. Rejects with a NotServingError when none answers, and with an
 * AuthError when none lets this user in.
 */
export async function fetchOverview({ management, timeoutMs, ...access }: ManagementPort): Promise<Overview> {
  const listed = management.split(',').map((endpoint) => endpoint.trim());
  const endpoints = listed.some((endpoint) => endpoint !== '') ? listed.filter((endpoint) => endpoint !== '') : listed;
  const urls = endpoints.map((address) =>
    nodeUrl({ ...access, address, port: MANAGEMENT_PORT }, calls.getNodeStatuses.path),
  );
  const answers = new Map<string, ClusterStatus>();
  const unreachable = new Map<string, string>();
  const failures: { endpoint: string; reason: string }[] = [];
  const refusals: AuthError[] = [];
  const responses: NodeStatuses[] = [];
  await Promise.all(
    urls.map(async (url, i) => {
      try {
        const statuses = await fetchStatuses(url, timeoutMs, access);
        responses.push(statuses);
        for (const status of statuses.items) answers.set(`${status.clusterId} ${status.nodeId}`, status);
        for (const { id, reason } of statuses.unreachable) unreachable.set(id, reason);
      } catch (error) {
        if (error instanceof UsageError) throw error;
        if (error instanceof AuthError) refusals.push(error);
        failures.push({ endpoint: endpoints[i]!, reason: reasonOf(error, MANAGEMENT_PORT, timeoutMs) });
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

/**
 * Prefers the response of the node that reaches the most other nodes. A node of a release without zones still passes on
 * the zones that newer nodes report.
 */
function zonesOf(responses: readonly NodeStatuses[]): ZoneStatus | undefined {
  const inOrder = responses.toSorted((a, b) => b.items.length - a.items.length);
  return inOrder.flatMap((response) => [response, ...response.items]).find(({ zones }) => zones !== undefined)?.zones;
}

async function fetchStatuses(url: URL, timeoutMs: number, access: AccessOptions): Promise<NodeStatuses> {
  const answer = await fetchNode(url, { signal: AbortSignal.timeout(timeoutMs) }, access);
  if ([401, 403, 429, 503].includes(answer.status)) throw await errorOf(answer);
  const text = await answer.text();
  // Release 0.1.0 has this route for POST only.
  if (answer.status === 405) {
    throw new Error(
      'the node answers with status 405, so it probably runs release 0.1.0: ' +
        'use the `cairn` command of that release, or upgrade the nodes (docs/operate/upgrade.md)',
    );
  }
  if (!answer.ok) throw new Error(`this address is not a management port: it answers with status ${answer.status}`);
  const statuses = JSON.parse(text) as NodeStatuses;
  if (!Array.isArray(statuses.items) || !Array.isArray(statuses.unreachable))
    throw new Error('the response is not a list of nodes; check that this is a management port');
  return statuses;
}
