import type { ZoneStatus, ZoneWarning } from '../../../base/cluster-json.ts';
import type { FeedJson } from '../../../base/feed-json.ts';
import { AuthError } from '../../../client/errors.ts';
import { isOldRelease } from '../../../base/old-release.ts';
import * as calls from '../../../client/management/calls.ts';
import { problemsOf } from '../../../client/management/node-problems.ts';
import { redundancyProblem } from '../../../client/management/redundancy.ts';
import { encryptionProgress, usesEncryption } from '../../../server/api/management/encryption-progress.ts';
import { plainByDefault } from '../../../streams/backup/backup-keys.ts';
import { MissingRouteError } from '../../connect/call-http.ts';
import { callManagement, type ManagementPort } from '../../connect/call-management.ts';
import { messageOf, NotFoundError, NotServingError, UsageError } from '../../exit-code.ts';
import { troubleText } from '../feeds/print-feeds.ts';
import { fetchOverview } from './cluster/fetch-status.ts';
import { NO_BACKUP } from '../../../base/promotion-json.ts';
import { upgradeState, type Overview } from './cluster/overview.ts';

export interface Finding {
  readonly check: string;
  readonly status: 'ok' | 'warn' | 'fail';
  readonly detail: string;
}

const VERSION_CHECK = 'cluster version';
const ZONE_CHECKS: Readonly<Record<ZoneWarning['code'], string>> = {
  nodes_without_zone: 'zones of nodes',
  zone_down: 'zones up',
  must_not_fail: 'zone loss',
  few_zones: 'zone count',
  unequal_zones: 'zone sizes',
  slow_round_trip: 'zone round trips',
};

/** The alert CairnFeedBehind has the same limit. */
const FAR_BEHIND_SECONDS = 300;
/** A pause is deliberate, so it gets a warning only when the retained history begins to cost space. */
const LONG_PAUSE_SECONDS = 3600;

/** Checks a running cluster. No finding is a failure: a node can run here whatever the cluster says. */
export async function checkCluster(call: ManagementPort): Promise<Finding[]> {
  return (await Promise.all([clusterFindings(call), feedFindings(call), backupFindings(call)])).flat();
}

export async function clusterFindings(call: ManagementPort): Promise<Finding[]> {
  try {
    const overview = await fetchOverview(call);
    const zones = overview.zones === undefined ? [] : zoneFindings(overview.zones);
    return [
      versionFinding(overview),
      ...zones,
      ...encryptionFindings(overview),
      ...outageFindings(overview),
      ...nodeFindings(overview),
      ...redundancyFindings(overview),
      ...(overview.lacksBackup ? [{ check: 'backup', status: 'warn', detail: NO_BACKUP } as const] : []),
    ];
  } catch (error) {
    if (error instanceof UsageError) throw error;
    return [{ check: VERSION_CHECK, status: 'warn', detail: messageOf(error) }];
  }
}

function versionFinding(overview: Overview): Finding {
  const { step, sentence } = upgradeState(overview);
  return { check: VERSION_CHECK, status: step === 'done' ? 'ok' : 'warn', detail: sentence };
}

function outageFindings({ nodes, withoutLeader }: Overview): Finding[] {
  const down = nodes.filter(({ state }) => state === 'not_reached').map(({ id }) => id);
  const details = [
    ...(down.length > 0 ? [`Unreachable: ${down.join(', ')}. Start or remove these nodes.`] : []),
    ...(withoutLeader.length > 0 ? ['Some partitions have no leader. Each needs a majority of its replicas.'] : []),
  ];
  return details.map((detail) => ({ check: 'nodes', status: 'warn', detail }));
}

function nodeFindings({ nodes }: Overview): Finding[] {
  const problems = nodes.flatMap(problemsOf);
  return problems.map(({ summary, advice }) => ({ check: 'nodes', status: 'warn', detail: `${summary}. ${advice}` }));
}

function redundancyFindings({ redundancy }: Overview): Finding[] {
  const problem = redundancyProblem(redundancy);
  return problem === null ? [] : [{ check: 'copies', status: 'warn', detail: `${problem.summary}. ${problem.advice}` }];
}

function encryptionFindings({ nodes }: Overview): Finding[] {
  if (!usesEncryption(nodes)) return [];
  const { isFinished, message } = encryptionProgress(nodes);
  return [{ check: 'encryption', status: isFinished ? 'ok' : 'warn', detail: message }];
}

function zoneFindings({ state, items, summary, warnings }: ZoneStatus): Finding[] {
  const isSafe = state === 'active' && items.every(({ mayFail }) => mayFail);
  return [
    ...(isSafe ? [{ check: ZONE_CHECKS.must_not_fail, status: 'ok', detail: summary } as const] : []),
    // A newer node may have warnings that this command does not know.
    ...warnings.map(({ code, message }): Finding => ({
      check: ZONE_CHECKS[code] ?? 'zones',
      status: 'warn',
      detail: message,
    })),
  ];
}

/** Warns if nodes lack the key of the backup, or if encrypted nodes have a backup that is plain by default. */
async function backupFindings(call: ManagementPort): Promise<Finding[]> {
  const check = 'backup key';
  try {
    const { address, key, warning } = await callManagement(call, calls.getBackup);
    if (address === null) return [];
    if (warning !== undefined) return [{ check, status: 'warn', detail: warning }];
    if (key !== undefined)
      return [{ check, status: 'ok', detail: key === 'plain' ? 'not encrypted (started with --key plain)' : key }];
    // The node that has answered knows only that it is not encrypted itself.
    const { nodes } = await fetchOverview(call);
    const encrypted = nodes.find(({ encryption }) => (encryption?.key ?? 'plain') !== 'plain');
    if (encrypted === undefined) return [];
    return [{ check, status: 'warn', detail: plainByDefault(encrypted.id, encrypted.encryption!.key) }];
  } catch (error) {
    // The check of the cluster version reports a node that is old, is unreachable or requires a token.
    if ([NotFoundError, NotServingError, AuthError, UsageError].some((kind) => error instanceof kind)) return [];
    return [{ check, status: 'warn', detail: messageOf(error) }];
  }
}

/** A warning for each feed that is lost, failing or far behind. A cluster without feeds has no finding. */
async function feedFindings(call: ManagementPort): Promise<Finding[]> {
  try {
    return findingsOf((await callManagement(call, calls.listFeeds)).items);
  } catch (error) {
    if (error instanceof AuthError && error.code === 'forbidden')
      return [{ check: 'feeds', status: 'ok', detail: 'not checked: this user lacks the feeds right' }];
    // The check of the cluster version reports a node that is old, is unreachable or requires a token.
    if (isOldRelease(error)) return [];
    if ([MissingRouteError, NotServingError, AuthError, UsageError].some((kind) => error instanceof kind)) return [];
    return [{ check: 'feeds', status: 'warn', detail: messageOf(error) }];
  }
}

export function findingsOf(feeds: readonly FeedJson[]): Finding[] {
  const warnings = feeds.filter(needsAttention).map((feed): Finding => {
    return { check: `feed ${feed.name}`, status: 'warn', detail: `${troubleText(feed)}${remedyOf(feed)}` };
  });
  if (feeds.length === 0 || warnings.length > 0) return warnings;
  const paused = feeds.filter(({ state }) => state === 'paused').length;
  return [{ check: 'feeds', status: 'ok', detail: `${feeds.length - paused} running, ${paused} paused` }];
}

function needsAttention({ state, error, lagSeconds }: FeedJson): boolean {
  if (state === 'lost' || state === 'retrying' || error !== undefined) return true;
  return lagSeconds > (state === 'paused' ? LONG_PAUSE_SECONDS : FAR_BEHIND_SECONDS);
}

function remedyOf({ name, state, sink, error }: FeedJson): string {
  // The error may have the remedy already.
  if (error?.includes('cairn feed resume')) return '';
  if (state === 'lost' && sink.type === 'files')
    return `. \`cairn feed resume ${name} --since now\` skips the gap; then copy its keys with \`cairn export\``;
  if (state === 'lost') return `. \`cairn feed resume ${name} --initial\` sends all its keys again`;
  return state === 'paused'
    ? '. The nodes keep old versions of keys for this feed, which takes disk space: resume or delete it'
    : '';
}
