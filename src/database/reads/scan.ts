// The options and results of reads, which the service and every layer below it share.
import type { Revision } from '../../base/times.ts';
import type { PartRange } from '../../encoding/codec/part-protocol.ts';
import type { ItemView, PastVersion, StoredVersion } from '../../encoding/codec/versions.ts';
import type { Caller } from '../../ports/admission-queue.ts';
import type { ResponseMemory } from '../../ports/response-memory.ts';
import type { DiskRead } from './disk-read.ts';
import type { ReadConfirmation } from './read-confirmation.ts';

export type { Caller };

export interface ReadOptions {
  /**
   * The revision to read at, or 0 for the latest. Rejects with `history_gone` (extra `minRevision`)
   * if it is too old, with `invalid_request` if it is in the future.
   */
  readonly at: Revision;
  /** `stale`: any replica may answer, and says by how much it may lag. Linearizable without it. */
  readonly consistency?: 'stale' | undefined;
  /** A stale read waits until it can show this revision or a later one. */
  readonly minRevision?: Revision;
  /**
   * For a read of several keys with `at` 0: chooses a read timestamp of all partitions. A later
   * read of any key at its revision sees every write that was answered before this one began.
   */
  readonly everywhere?: boolean;
  readonly caller?: Caller;
  /** A read of several keys counts its values here, and fails if they get no room. */
  readonly memory?: ResponseMemory | undefined;
  /** The requesting user. If the read is forwarded, the other node checks the rights again. */
  readonly user?: string;
  /** For a stale read of one key. Called before the result, with an upper bound of its staleness. */
  readonly onStaleness?: (stalenessMs: number) => void;
  /** For a read of one key: what `tryGet` has returned for this same request. */
  readonly confirmation?: ReadConfirmation | undefined;
  readonly diskRead?: DiskRead | undefined;
}

export type TryOptions = Pick<ReadOptions, 'consistency' | 'minRevision' | 'confirmation' | 'diskRead'>;

/** See `Service.tryGet`. */
export type TriedGet = 'found' | 'absent' | 'blocked' | ReadConfirmation | DiskRead;

export interface VersionsOptions extends Pick<ReadOptions, 'caller' | 'user'> {
  /** 0 for the first page, then the revision of the last version of the previous page. */
  readonly before: Revision;
  /** The most versions of the page, which may have fewer; 0: no limit of the caller. */
  readonly limit: number;
}

export interface VersionsPage {
  readonly versions: readonly PastVersion[];
  /** False: older versions follow on the next page. */
  readonly done: boolean;
  /** The history begins here: a read at this revision or later shows a version of the list. */
  readonly minRevision: Revision;
}

export interface MultiGetResult {
  readonly revision: Revision;
  readonly versions: readonly (StoredVersion | null)[];
  /** For a stale read, an upper bound of the staleness. Absent if the result cannot be stale. */
  readonly stalenessMs?: number;
}

export interface ScanOptions extends PartRange, Pick<ReadOptions, 'consistency' | 'minRevision'> {
  /** The revision to read at; 0 takes a read timestamp during the call. */
  readonly at: Revision;
  /** Takes a read timestamp of all partitions, not only of those in the range. */
  readonly everywhere?: boolean;
  /** About how many items the caller will read first. As many are read ahead from other nodes. */
  readonly expectedItems?: number;
  /**
   * The caller writes the whole range as JSON lines. An item with a `count` may stand for that many
   * keys, and has their finished lines as its value.
   */
  readonly lines?: true;
}

/** Items in the order of their keys, or in reverse. */
export interface ItemSource {
  /** True when no item is left. */
  readonly done: boolean;
  /**
   * Calls `take` with at most `limit` items and about `maxBytes` of keys and values, but with at
   * least one item unless done.
   */
  read(limit: number, maxBytes: number, take: TakeItem): Promise<void>;
  close(): void;
}

export interface Scan extends ItemSource {
  /** The timestamp that the scan sees. */
  readonly revision: Revision;
  /** For a stale scan, an upper bound of the staleness. Absent if the scan cannot be stale. */
  readonly stalenessMs?: number;
}

/** The views are valid until it returns. */
export type TakeItem = (item: ItemView) => void;
