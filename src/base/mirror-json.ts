// The JSON of `GET /api/v1/mirror`, which the node, the command line and the console share.

export type MirrorRole = 'source' | 'edge' | 'standby';

export type MirrorStateName = 'copying' | 'following' | 'offline' | 'diverged';

/** How `error` begins after a rewind of the source. Mirrors store this text, so it must not change. */
export const REWOUND = 'the source was put back to an older copy of its data';

export interface MirrorStatusJson {
  readonly role: MirrorRole;
  /** A source has no state. */
  readonly state?: MirrorStateName;
  /** On a mirror: its watermark, or 0 until its first copy has ended. On a source: its current revision. */
  readonly revision: number;
  /** The mirror has everything that its source had this long ago. Absent while there is no watermark. */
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
  /** True after a forced promotion, while the former source may still accept writes. Otherwise absent. */
  readonly unfencedSource?: boolean;
}

export interface StandbyJson {
  readonly name: string;
  /** The watermark of the standby. */
  readonly revision: number;
  readonly lagSeconds: number;
}
