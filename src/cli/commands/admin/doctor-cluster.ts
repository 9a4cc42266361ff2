import type { ZoneStatus, ZoneWarning } from '../../../base/cluster-json.js';
import { encryptionProgress, usesEncryption } from '../../../server/api/management/encryption-progress.js';
import type { AccessOptions } from '../../connect/token-option.js';
import { messageOf, UsageError } from '../../exit-code.js';
import { fetchOverview } from './cluster/fetch-status.js';
import type { Overview } from './cluster/overview.js';
import { upgradeState } from './cluster/versions.js';

export interface Finding {
  readonly check: string;
  readonly status: 'ok' | 'warn' | 'fail';
  readonly detail: string;
}

const VERSION_CHECK = 'cluster version';
const ZONE_CHECKS: Readonly<Record<ZoneWarning['code'], string>> = {
  needs_upgrade: 'zones in use',
  nodes_without_zone: 'zones of nodes',
  zone_down: 'zones up',
  must_not_fail: 'zone loss',
  few_zones: 'zone count',
  unequal_zones: 'zone sizes',
  slow_round_trip: 'zone round trips',
};

/** Checks a running cluster. No finding is a failure: a node can run here whatever the cluster says. */
export async function clusterFindings(
  management: string,
  timeoutMs: number,
  access: AccessOptions,
): Promise<Finding[]> {
  try {
    const overview = await fetchOverview(management, timeoutMs, access);
    const zones = overview.zones === undefined ? [] : zoneFindings(overview.zones);
    return [versionFinding(overview), ...zones, ...encryptionFindings(overview)];
  } catch (error) {
    if (error instanceof UsageError) throw error;
    return [{ check: VERSION_CHECK, status: 'warn', detail: messageOf(error) }];
  }
}

function versionFinding(overview: Overview): Finding {
  const check = VERSION_CHECK;
  const state = upgradeState(overview);
  if (state === null) return { check, status: 'warn', detail: 'the nodes run an earlier release than this command' };
  return { check, status: state.step === 'done' ? 'ok' : 'warn', detail: state.sentence };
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
