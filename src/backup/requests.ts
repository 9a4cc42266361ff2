import type { Revision } from '../base/times.js';
import { jsonRpc } from '../cluster/leader-rpc.js';
import { peerWire } from '../codec/peer-protocol.js';
import type { Rpc } from '../peers/rpc.js';
import type { BackupProgress } from './write/backup-run.js';
import type { BackupOptions } from './plan.js';

/** For the leader of the meta group, which keeps the backup up to date; `find` is for any node. JSON, as it is rare. */
export type BackupRequest =
  /** Refused with `not_ready` if the plan has another epoch, so that a request that comes late undoes nothing. */
  | { readonly kind: 'set'; readonly epoch: number; readonly plan: BackupOptions }
  | { readonly kind: 'progress' }
  /**
   * Refused with `backup_refused` if the node does not find the backup with this id. Earlier versions
   * answer `protocol_error`.
   */
  | { readonly kind: 'find'; readonly id: string; readonly plan: BackupOptions };

export interface BackupResponse {
  readonly epoch: number;
  /** Null without a backup. */
  readonly progress: BackupProgress | null;
  /** As in RetentionHoldOptions. Earlier versions do not say it. */
  readonly copiedUpTo?: Revision | null;
  /** As in LeaseOptions; null while it does not write. Earlier versions do not say it. */
  readonly writer?: string | null;
  /** The id of the node that answers. Earlier versions do not say it. */
  readonly node?: string;
  /** As in BackupStatus. Earlier versions do not say it. */
  readonly endpoint?: string | null;
}

export const BACKUP: Rpc<BackupRequest, BackupResponse> = jsonRpc(
  peerWire.Rpc.BACKUP,
  'the backup',
  {
    set: ({ plan, epoch }) => typeof plan.address === 'string' && Number.isSafeInteger(epoch),
    progress: () => true,
    find: ({ plan, id }) => typeof plan.address === 'string' && typeof id === 'string',
  },
  ({ epoch }) => Number.isSafeInteger(epoch),
);
