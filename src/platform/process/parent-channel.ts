/** A node with this variable reports its start over its IPC channel, and stops when that channel closes. */
export const STOP_WITH_PARENT = 'CAIRN_STOP_WITH_PARENT';

export interface NodeAddresses {
  readonly http: string;
  readonly management: string;
  readonly client: string;
}

/** What a node sends to its parent. */
export interface StartMessage extends NodeAddresses {
  readonly event: 'listening' | 'ready';
}
