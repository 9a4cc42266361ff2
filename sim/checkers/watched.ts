import type { ScanItem } from './scan.ts';

export interface WatchedEvent {
  readonly kind: 'put' | 'delete' | 'expire' | 'leave';
  readonly key: string;
  /** Null unless it is a put. */
  readonly value: string | null;
  readonly revision: number;
  /** Of a put: the revision from which the value is absent; 0 for never. Undefined if the watch does not tell it. */
  readonly expiresAt?: number;
  /** What the key had before, null for nothing; undefined if the watch does not tell it. */
  readonly previous?: string | null;
  /** When the event came, everything up to this revision had been told. */
  readonly toldBefore: number;
}

/** What a client was told of the keys in a range. It may have reconnected and gone on. */
export interface Watched {
  /** The number of the client, or the name of a feed's run. */
  readonly client: number | string;
  readonly startKey: string;
  readonly endKey: string | null;
  /** It was to be told of all changes above this revision, */
  readonly from: number;
  /** up to this one. */
  readonly told: number;
  readonly events: readonly WatchedEvent[];
  /** JSON text. */
  readonly filter?: string;
  /** With a filter: what matched at `from`, if the client has asked for it. */
  readonly state?: readonly ScanItem[];
}
