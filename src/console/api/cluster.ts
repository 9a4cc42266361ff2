import type { Histories, NodeViews, Sample, SlowRequest } from './cluster-answers.js';
import { request, requestJson } from './request.js';

const CLUSTER = '/api/v1/cluster';
export const LEADER_ZONE = `${CLUSTER}/leader-zone`;

export function readCluster(signal: AbortSignal): Promise<NodeViews> {
  return requestJson('GET', `${CLUSTER}/nodes`, { signal });
}

export async function readSamples(signal: AbortSignal): Promise<readonly Sample[]> {
  return (await requestJson<{ samples: Sample[] }>('GET', '/api/v1/history', { signal })).samples;
}

/** The node asks all others. */
export function readHistories(signal: AbortSignal): Promise<Histories> {
  return requestJson('GET', `${CLUSTER}/history`, { signal });
}

export async function readSlowRequests(signal: AbortSignal): Promise<readonly SlowRequest[]> {
  return (await requestJson<{ items: SlowRequest[] }>('GET', '/api/v1/slow-requests', { signal })).items;
}

export async function setNodeState(id: string, state: 'active' | 'draining'): Promise<void> {
  await request('POST', `${CLUSTER}/nodes`, { body: JSON.stringify({ id, state }) });
}

export async function removeNode(id: string): Promise<void> {
  await request('DELETE', `${CLUSTER}/nodes/${encodeURIComponent(id)}`);
}

export async function lead(partition: number, node: string): Promise<void> {
  await request('POST', `${CLUSTER}/partitions/${partition}/leader`, { body: JSON.stringify({ node }) });
}

export async function setLeaderZone(zone: string | null): Promise<void> {
  await request('PUT', LEADER_ZONE, { body: JSON.stringify({ zone }) });
}

export async function compactTables(): Promise<{ readonly durationMs: number }> {
  return requestJson('POST', '/api/v1/compact');
}
