// The JSON of `GET /api/v1/mirror`, which the node, the command line and the console share.

export type MirrorRole = 'source' | 'edge' | 'standby';

export type MirrorStateName = 'copying' | 'following' | 'offline' | 'diverged';

/** How `error` begins after a rewind of the source. Mirrors store this text, so it must not change. */
export const REWOUND = 'the source was put back to an older copy of its data';

export interface MirrorStatusJson {
  readonly role: MirrorRole;
  /** A source has no state. */
  readonly state?: MirrorStateName;
  /** The mark of a mirror, which is 0 before its first copy has ended. The current revision of a source. */
  readonly revision: number;
  /** The mirror has everything that its source had this long ago. It is absent without a mark. */
  readonly stalenessMs?: number;
  /** What an edge follows. */
  readonly prefixes?: readonly string[];
  /** The name of a standby. */
  readonly name?: string;
  /** Why the mirror is offline or has diverged. */
  readonly error?: string;
  /** What needs the attention of an operator. It is absent if there is nothing. */
  readonly warnings?: readonly string[];
  /** The standbys for which a source keeps history. */
  readonly standbys?: readonly StandbyJson[];
  /** The source that a forced promotion of this cluster has left behind may still take writes. Otherwise it is absent. */
  readonly unfencedSource?: boolean;
}

export interface StandbyJson {
  readonly name: string;
  /** Its mark. */
  readonly revision: number;
  readonly lagSeconds: number;
}
