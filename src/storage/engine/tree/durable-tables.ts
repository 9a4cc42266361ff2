import type { TableFile } from '../../lsm/version/table-file.ts';
import type { Disk } from '../../../ports/disk.ts';
import type { Retry } from '../retry.ts';
import type { TableStore } from './table-store.ts';

export interface DurableTablesContext {
  readonly disk: Disk;
  readonly retry: Retry;
  readonly store: TableStore;
  readonly tablesDirectory: string;
}

/**
 * Syncs tables that background workers wrote, then their directory (rule sync-file-then-directory).
 * The workers have synced all but the end of each table.
 */
export async function makeTablesDurable(context: DurableTablesContext, tables: readonly TableFile[]): Promise<void> {
  const { disk, retry, store, tablesDirectory } = context;
  for (const { fileNumber } of tables) {
    const file = await retry.run('table open', () => disk.open(store.path(fileNumber), 'write'));
    try {
      await file.sync();
    } finally {
      await file.close();
    }
  }
  if (tables.length > 0) await disk.syncDirectory(tablesDirectory);
}
