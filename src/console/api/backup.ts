import type { BackupStatus } from './cluster-answers.js';
import { request, requestJson } from './request.js';

/** The status with the plan that the backup was started with. */
export interface Backup extends BackupStatus, Pick<BackupPlan, 'sse' | 'sseKmsKeyId'> {
  readonly endpoint?: string;
  readonly keep?: string;
  readonly baseEverySeconds?: number;
  /** The node that runs the backup. */
  readonly node?: string | null;
  /** The id of the key, or `plain`. Absent means plain. */
  readonly key?: string;
  readonly warning?: string;
}

/** What is missing, the nodes take from their defaults and their environment. */
export interface BackupPlan {
  readonly address: string;
  readonly keep?: string;
  readonly baseEvery?: string;
  readonly key?: string;
  readonly endpoint?: string;
  readonly region?: string;
  readonly addressing?: string;
  readonly sse?: string;
  readonly sseKmsKeyId?: string;
  readonly accessKeyId?: string;
  readonly secretAccessKey?: string;
}

export const BACKUP = '/api/v1/backup';

export function isEncrypted({ key = 'plain' }: Backup): boolean {
  return key !== 'plain';
}

export async function startBackup(plan: BackupPlan): Promise<void> {
  await request('PUT', BACKUP, { body: JSON.stringify(plan) });
}

export async function stopBackup(): Promise<void> {
  await request('DELETE', BACKUP);
}

export function readBackupPlan(signal: AbortSignal): Promise<Backup> {
  return requestJson('GET', BACKUP, { signal });
}
