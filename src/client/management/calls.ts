// The typed client of the management API (docs/reference/management-api.md), for the `cairn` command and the console.
//
// A function here describes a request and does not send it, because the two programs connect differently. The command
// uses a token and its own TLS settings (cli/connect/call-http.ts). The console uses a cookie (console/api/request.ts),
// and also shows each request as code. This folder runs in browsers, so it must not use Node.js.

import type { ClockSteps } from '../../base/clock-steps.ts';
import type { ClusterStatus, MemberEntry, NodeAnswers, NodeStatuses } from '../../base/cluster-json.ts';
import type { ClusterSlowRequests, DiskUsageJson, LoadJson, SizesJson } from '../../base/diagnosis-json.ts';
import type { EtcdLeaseKeysJson, EtcdLeasePageJson, EtcdStatusJson } from '../../base/etcd-json.ts';
import type { FeedListJson, FeedStartJson, StoredFeedJson } from '../../base/feed-json.ts';
import type { IntegrityJson } from '../../base/integrity-json.ts';
import type { MirrorStatusJson } from '../../base/mirror-json.ts';
import type { PluginsJson } from '../../base/plugin-json.ts';
import type { PromotionJson } from '../../base/promotion-json.ts';
import type { IndexDefinitionJson, IndexJson } from '../../base/query-json.ts';
import type { Role } from '../../base/roles.ts';
import type { SplitProgress } from '../../base/split-json.ts';
import type * as json from './bodies.ts';

/** A request whose response has a body of the type `Json`. */
export interface Call<Json = unknown> {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  /** JSON text. */
  readonly body?: string;
  /** Never set. The member only carries the type. */
  readonly response?: Json;
}

function call<Json>(method: Call['method'], route: string, body?: unknown): Call<Json> {
  return { method, path: `/api/v1${route}`, ...(body !== undefined && { body: JSON.stringify(body) }) };
}

/** Returns the query string of a URL, without the parameters that are undefined, null or false. */
export function query(parameters: Readonly<Record<string, string | number | boolean | null | undefined>>): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined || value === null || value === false ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}

// The node and its cluster

export const getCluster: Call<ClusterStatus> = call('GET', '/cluster');
export const getNodeStatuses: Call<NodeStatuses> = call('GET', '/cluster/nodes');
export const getHistoryWindow: Call<{ readonly clockSteps?: ClockSteps }> = call('GET', '/history-window');
export const getSamples: Call<json.NodeSamples> = call('GET', '/history');
export const getClusterSamples: Call<json.ClusterSamples> = call('GET', '/cluster/history');
export const listSlowRequests: Call<ClusterSlowRequests> = call('GET', '/cluster/slow-requests');
export const getDiskUsage: Call<NodeAnswers<DiskUsageJson>> = call('GET', '/cluster/disk-usage');
export const listPlugins: Call<PluginsJson> = call('GET', '/plugins');
export const compactTables: Call<{ durationMs: number }> = call('POST', '/compact');
export const upgradeCluster: Call<{ version: number }> = call('POST', '/cluster/upgrade');
export const getSplit: Call<SplitProgress> = call('GET', '/cluster/split');
export const cancelSplit: Call<SplitProgress> = call('DELETE', '/cluster/split');

/** The response comes after `seconds`. */
export function observeLoad(seconds: number, limit: number): Call<LoadJson> {
  return call('GET', `/cluster/load${query({ seconds, limit })}`);
}

export function getSizes(
  prefix: string,
  { delimiters = [], limit, largest }: { delimiters?: readonly string[]; limit?: number; largest?: number } = {},
): Call<SizesJson> {
  const grouping = delimiters.map((delimiter) => `&delimiter=${encodeURIComponent(delimiter)}`).join('');
  return call('GET', `/sizes${query({ prefix, limit, largest })}${grouping}`);
}

/** The split continues after the response. */
export function beginSplit(partitions: number): Call<SplitProgress> {
  return call('POST', '/cluster/split', { partitions });
}

export function setAutomaticSplits(automatic: boolean): Call<SplitProgress> {
  return call('POST', '/cluster/split', { automatic });
}

export function changeNode(change: json.NodeChange): Call<{ nodes: readonly MemberEntry[] }> {
  return call('POST', '/cluster/nodes', change);
}

export function removeNode(id: string): Call<{ nodes: readonly MemberEntry[] }> {
  return call('DELETE', `/cluster/nodes/${encodeURIComponent(id)}`);
}

export function verifyNode(id: string): Call<IntegrityJson> {
  return call('POST', `/cluster/nodes/${encodeURIComponent(id)}/verify`);
}

export function getVerification(id: string): Call<IntegrityJson> {
  return { ...verifyNode(id), method: 'GET' };
}

export function setLeader(partition: number | string, node: string): Call<{ partition: number; leader: string }> {
  return call('POST', `/cluster/partitions/${encodeURIComponent(partition)}/leader`, { node });
}

export function setLeaderZone(zone: string | null): Call {
  return call('PUT', '/cluster/leader-zone', { zone });
}

export function acceptCopies(copies: number): Call<{ copies: number }> {
  return call('PUT', '/cluster/accepted-copies', { copies });
}

export function putSetting(name: string, document: unknown): Call {
  return call('PUT', `/settings/${encodeURIComponent(name)}`, { document });
}

// Authentication, users, roles and tokens

export const getSession: Call<json.Session> = call('GET', '/auth');
export const logOut: Call = call('DELETE', '/auth/login');
export const setTokenCookie: Call = call('PUT', '/auth/cookie');
export const replaceSigningKeys: Call<json.AccessChange & { key: string }> = call('POST', '/auth/keys');

export function createAdministrator(login: json.Login): Call<json.AccessChange & { name: string; warning?: string }> {
  return call('POST', '/auth/init', login);
}

export function logIn(login: json.Login): Call<{ token: string; expiresAt: string }> {
  return call('POST', '/auth/login', login);
}

export function setAuthentication(enabled: boolean): Call<json.AccessChange & { enabled: boolean }> {
  return call('PUT', '/auth', { enabled });
}

export function checkRight(question: json.RightQuestion): Call<{ user: string; allowed: boolean; reason?: string }> {
  return call('GET', `/auth/can-i${query({ ...question })}`);
}

export function listAccess<Kind extends json.AccessKind>(kind: Kind): Call<json.AccessList<Kind>> {
  return call('GET', `/auth/${kind}`);
}

export function getAccess<Kind extends 'users' | 'roles'>(kind: Kind, name: string): Call<json.AccessEntries[Kind]> {
  return call('GET', `/auth/${kind}/${encodeURIComponent(name)}`);
}

/** Deletes a user or a role, or revokes a token. The call also succeeds for an unknown name. */
export function deleteAccess(kind: json.AccessKind, name: string): Call<json.AccessChange> {
  return call('DELETE', `/auth/${kind}/${encodeURIComponent(name)}`);
}

export function setUser(name: string, change: json.UserChange): Call<json.AccessChange> {
  return call('PUT', `/auth/users/${encodeURIComponent(name)}`, change);
}

/** `role` is a Role without its name. It may come from a user's file, and the node validates it. */
export function setRole(name: string, role: unknown): Call<json.AccessChange & Role> {
  return call('PUT', `/auth/roles/${encodeURIComponent(name)}`, role);
}

export function createToken(request: json.TokenRequest): Call<json.NewToken> {
  return call('POST', '/auth/tokens', request);
}

// Schemas and indexes, which the HTTP port serves too. A schema is JSON text, so that its numbers keep every digit.

export const listSchemas: Call<json.List<json.SchemaEntry>> = call('GET', '/schemas');
export const listIndexes: Call<json.IndexList> = call('GET', '/indexes');

/** Colons stay unescaped, because the console shows the path to people. */
function schemaRoute(prefix: string): string {
  return `/schemas/${encodeURIComponent(prefix).replaceAll('%3A', ':')}`;
}

export function getSchema(prefix: string): Call<json.SchemaEntry> {
  return call('GET', schemaRoute(prefix));
}

export function setSchema(
  prefix: string,
  schema: string,
  mode: string,
  schemaVersion?: number,
): Call<json.StoredSchema> {
  return { ...call('PUT', schemaRoute(prefix) + query({ mode, schemaVersion })), body: schema };
}

/** Checks the stored values against a schema, and changes nothing. */
export function checkSchema(prefix: string, schema: string): Call<json.SchemaReport> {
  return { ...call('PUT', schemaRoute(prefix) + query({ dryRun: true })), body: schema };
}

export function deleteSchema(prefix: string): Call<json.SchemaChange & { deleted: boolean }> {
  return call('DELETE', schemaRoute(prefix));
}

export function getIndex(name: string): Call<IndexJson> {
  return call('GET', `/indexes/${encodeURIComponent(name)}`);
}

/** The build continues after the response. The call is rejected if the name already has another definition. */
export function createIndex(name: string, { prefix, fields }: IndexDefinitionJson): Call<IndexJson> {
  return call('PUT', `/indexes/${encodeURIComponent(name)}`, { prefix, fields });
}

export function deleteIndex(name: string): Call<{ name: string; deleted: boolean }> {
  return call('DELETE', `/indexes/${encodeURIComponent(name)}`);
}

// The backup

export const getBackup: Call<json.Backup> = call('GET', '/backup');
export const stopBackup: Call<json.Backup> = call('DELETE', '/backup');

export function startBackup(plan: json.BackupPlan): Call<json.Backup> {
  return call('PUT', '/backup', plan);
}

// Feeds

export const listFeeds: Call<FeedListJson> = call('GET', '/feeds');

export function getFeed(name: string): Call<StoredFeedJson> {
  return call('GET', `/feeds/${encodeURIComponent(name)}`);
}

/** Creates a feed, or changes the given members of an existing feed. */
export function putFeed(name: string, { filter, ...rest }: json.FeedChange): Call<StoredFeedJson> {
  const members = [JSON.stringify(rest).slice(1, -1), filter && `"filter":${filter}`];
  return { ...call('PUT', `/feeds/${encodeURIComponent(name)}`), body: `{${members.filter(Boolean).join()}}` };
}

export function pauseFeed(name: string): Call<StoredFeedJson> {
  return call('POST', `/feeds/${encodeURIComponent(name)}/pause`);
}

export function resumeFeed(name: string, start: FeedStartJson = {}): Call<StoredFeedJson> {
  return call('POST', `/feeds/${encodeURIComponent(name)}/resume`, start);
}

export function skipBatch(name: string, batch: string): Call<StoredFeedJson> {
  return call('POST', `/feeds/${encodeURIComponent(name)}/skip`, { batch });
}

export function deleteFeed(name: string): Call {
  return call('DELETE', `/feeds/${encodeURIComponent(name)}`);
}

// The etcd keyspace

export const getEtcd: Call<EtcdStatusJson> = call('GET', '/etcd');
export const enableEtcd: Call<EtcdStatusJson> = call('POST', '/etcd/enable');

export function listEtcdLeases(cursor?: string): Call<EtcdLeasePageJson> {
  return call('GET', `/etcd/leases${query({ cursor })}`);
}

export function listEtcdLeaseKeys(id: string): Call<EtcdLeaseKeysJson> {
  return call('GET', `/etcd/leases/${id}/keys`);
}

// Mirrors

export const getMirror: Call<MirrorStatusJson> = call('GET', '/mirror');
export const forgetFormerSource: Call = call('DELETE', '/mirror/former-source');

export function promote(force: boolean): Call<PromotionJson> {
  return call('POST', '/mirror/promote', { force });
}

export function forgetStandby(name: string): Call {
  return call('DELETE', `/mirror/standbys/${encodeURIComponent(name)}`);
}
