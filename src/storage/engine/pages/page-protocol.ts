// The messages between the main thread and a page reader's thread. The thread handles them in order.

import type { DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import type { StartThread } from '../../../ports/message-thread.ts';
import type { SharedTable } from '../jobs/sync-block-source.ts';
import type { BatchBounds, BatchLimits, PackedRows } from '../key-order/row-batch.ts';

export interface PageRequest extends BatchBounds, BatchLimits {
  readonly spaces: readonly number[];
}

/** The newest version at or below `at` of each key, including tombstones and expired versions. */
export interface Page extends PackedRows {
  readonly blocksRead: number;
}

export type PageMessage =
  | { readonly kind: 'keys'; readonly keys: DirectoryKeys }
  /** Sets the file numbers of each level for the following reads. `added` has the tables that the thread lacks. */
  | { readonly kind: 'tree'; readonly levels: readonly (readonly number[])[]; readonly added: readonly SharedTable[] }
  /** Closes a table. The next read must be preceded by a `tree` message. */
  | { readonly kind: 'forget'; readonly fileNumber: number }
  /** The only message with a reply. The reply is null if the thread declines the page. */
  | { readonly kind: 'read'; readonly request: PageRequest };

export interface PageThreads {
  readonly start: StartThread<PageMessage, Page | null>;
  readonly maxThreads: number;
}
