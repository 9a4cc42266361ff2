import type { KeyId } from '../../base/key-id.ts';
import type { Revision } from '../../base/times.ts';
import { jsonRpc } from '../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';
import type { BackupProgress } from './write/backup-run.ts';
import type { BackupOptions } from './plan.ts';
import { isLease, type Lease } from './write/writers.ts';

export type BackupRequest =
  /** The leader of the meta group stores the plan, unless the stored one has another epoch. */
  | { readonly kind: 'set'; readonly epoch: number; readonly plan: BackupOptions }
  /** The job owner reports its status. */
  | { readonly kind: 'progress' }
  /** The receiver checks that it can read the backup with this id, and otherwise rejects with `backup_refused`. */
  | { readonly kind: 'find'; readonly id: string; readonly plan: BackupOptions }
  /** Any node says whether it has the key with this id. */
  | { readonly kind: 'key'; readonly keyId: KeyId }
  /** The leader of the meta group stores the next lease of the job owner. */
  | { readonly kind: 'lease'; readonly writer: string; readonly address: string; readonly before: Lease | null };

/**
 * `lease` answers the request `lease`, and `hasKey` the request `key`. The other optional members answer `progress`.
 */
export interface BackupResponse {
  readonly epoch: number;
  readonly progress: BackupProgress | null;
  /** The nodes must keep the versions that were replaced above this revision. Null: not known. */
  readonly copiedUpTo?: Revision | null;
  /** The random id of the owner's process, or null while it does not hold the lease. */
  readonly writer?: string | null;
  /** The id of the job owner. */
  readonly node?: string;
  /** The S3 endpoint that the job owner writes to. */
  readonly endpoint?: string | null;
  readonly lease?: Lease;
  readonly hasKey?: boolean;
}

export const BACKUP_RPC: Rpc<BackupRequest, BackupResponse> = jsonRpc(
  peerWire.Rpc.BACKUP,
  'the backup',
  {
    set: ({ plan, epoch }) => typeof plan.address === 'string' && Number.isSafeInteger(epoch),
    progress: () => true,
    find: ({ plan, id }) => typeof plan.address === 'string' && typeof id === 'string',
    key: ({ keyId }) => Number.isSafeInteger(keyId),
    lease: ({ writer, address, before }) =>
      typeof writer === 'string' && typeof address === 'string' && (before === null || isLease(before)),
  },
  ({ epoch }) => Number.isSafeInteger(epoch),
);
