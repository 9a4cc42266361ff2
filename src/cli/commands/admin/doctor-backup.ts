import * as calls from '../../../client/management/calls.js';
import { plainByDefault } from '../../../streams/backup/backup-keys.js';
import { AuthError } from '../../../client/errors.js';
import { callManagement, type ManagementPort } from '../../connect/call-management.js';
import { messageOf, NotFoundError, NotServingError, UsageError } from '../../exit-code.js';
import { fetchOverview } from './cluster/fetch-status.js';
import type { Finding } from './doctor-cluster.js';

const check = 'backup key';

/** Warns if nodes lack the key of the backup, or if encrypted nodes have a backup that is plain by default. */
export async function backupFindings(call: ManagementPort): Promise<Finding[]> {
  try {
    const { address, key, warning } = await callManagement(call, calls.getBackup);
    if (address === null) return [];
    if (warning !== undefined) return [{ check, status: 'warn', detail: warning }];
    if (key !== undefined) return [{ check, status: 'ok', detail: key === 'plain' ? 'plain, as chosen' : key }];
    // The node that has answered knows only that it is not encrypted itself.
    const { nodes } = await fetchOverview(call.management, call.timeoutMs, call);
    const encrypted = nodes.find(({ encryption }) => (encryption?.key ?? 'plain') !== 'plain');
    if (encrypted === undefined) return [];
    return [{ check, status: 'warn', detail: plainByDefault(encrypted.id, encrypted.encryption!.key) }];
  } catch (error) {
    // The check of the cluster version reports a node that is old, is unreachable or requires a token.
    if ([NotFoundError, NotServingError, AuthError, UsageError].some((kind) => error instanceof kind)) return [];
    return [{ check, status: 'warn', detail: messageOf(error) }];
  }
}
