// The typed calls of the management API. A call is sent to one node, once. That node repeats its own request to the
// leader of the meta group, so a row is fenced if that request is.
import { callManagement } from '../../src/cli/connect/call-management.ts';
import * as calls from '../../src/client/management/calls.ts';
import { isSentOnce, type RealTrial } from './real-stage.ts';
import { fenced, once, reads, type Row, type Rows } from './row.ts';

/** The arguments do not matter here, because no node gets the request. */
export function managementCall(name: string): calls.Call {
  const call = Reflect.get(calls, name) as calls.Call | ((...words: string[]) => calls.Call);
  return typeof call === 'function' ? call('users', 'x', 'x') : call;
}

function sentOnce(row: typeof once, requests: Readonly<Record<string, readonly string[]>>): Rows<RealTrial> {
  const rowOf = (name: string): Row<RealTrial> =>
    row(
      isSentOnce(({ node }) =>
        callManagement(
          { management: `127.0.0.1:${node.managementPort}`, timeoutMs: 60_000 },
          managementCall(name),
        ).then(
          () => false,
          () => true,
        ),
      ),
      ...requests[name]!,
    );
  return Object.fromEntries(Object.keys(requests).map((name) => [`management.${name}`, rowOf(name)]));
}

export const MANAGEMENT_ROWS: Rows<RealTrial> = {
  ...reads('management.', [
    ...['getCluster', 'getNodeStatuses', 'getHistoryWindow', 'getSamples', 'getClusterSamples', 'getSplit'],
    ...['observeLoad', 'getDiskUsage', 'getSizes'],
    ...['listSlowRequests', 'listPlugins', 'compactTables', 'verifyNode', 'getVerification'],
    ...['getSession', 'logIn', 'setTokenCookie', 'checkRight', 'listAccess', 'getAccess'],
    ...['listSchemas', 'getSchema', 'checkSchema', 'listIndexes', 'getIndex'],
    ...['getBackup', 'listFeeds', 'getFeed', 'getEtcd', 'listEtcdLeases', 'listEtcdLeaseKeys', 'getMirror'],
  ]),
  ...sentOnce(once, { skipBatch: ['peer FEEDS (skip)'] }),
  ...sentOnce(fenced, {
    changeNode: ['peer MEMBERSHIP (drain)', 'peer MEMBERSHIP (undrain)', 'peer MEMBERSHIP (weight)'],
    removeNode: ['peer MEMBERSHIP (removal)'],
    setLeader: ['peer MEMBERSHIP (lead)'],
    setLeaderZone: ['peer MEMBERSHIP (leader zone)'],
    acceptCopies: ['peer SETTING'],
    upgradeCluster: ['peer UPGRADE'],
    beginSplit: ['peer SPLIT (split)'],
    cancelSplit: ['peer SPLIT (cancel)'],
    setAutomaticSplits: ['peer SPLIT (automatic)'],
    putSetting: ['peer SETTING'],
    createAdministrator: ['peer ACCESS (administrator)'],
    setAuthentication: ['peer ACCESS (authentication)'],
    replaceSigningKeys: ['peer ACCESS (signing key)'],
    setUser: ['peer ACCESS (user)'],
    setRole: ['peer ACCESS (role)'],
    createToken: ['peer ACCESS (token)'],
    deleteAccess: ['peer ACCESS (deletion)'],
    logOut: ['peer ACCESS (deletion)'],
    setSchema: ['peer SCHEMAS (set)'],
    deleteSchema: ['peer SCHEMAS (remove)'],
    createIndex: ['peer SETTING'],
    deleteIndex: ['peer SETTING'],
    startBackup: ['peer BACKUP (start)'],
    stopBackup: ['peer BACKUP (stop)'],
    putFeed: ['peer SETTING (new feed)'],
    pauseFeed: ['peer SETTING (paused feed)'],
    resumeFeed: ['peer SETTING (resumed feed)'],
    deleteFeed: ['peer SETTING (deleted feed)'],
    enableEtcd: ['peer ETCD_POSITION'],
    promote: ['peer SETTING', 'mirror.fence'],
    forgetStandby: ['peer SETTING'],
    forgetFormerSource: ['peer SETTING'],
  }),
};
