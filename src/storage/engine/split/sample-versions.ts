import { copyBytes } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import { TableCursor } from '../../lsm/cursors/table-cursor.ts';
import { readReplicaId, replicaStart } from '../../lsm/row-key.ts';
import type { TableReader } from '../../lsm/table/table-reader.ts';
import { GOLDEN_RATIO } from '../jobs/sample-garbage.ts';
import type { TreeView } from '../tree/version-set.ts';
import { blocksBetween, tablesOfReplica } from './replica-tables.ts';

export interface SampledVersion {
  readonly rowKey: Uint8Array;
  readonly revision: Revision;
}

/** Yields one version for each `strideBytes` of the replica's tables. The view must stay pinned. */
export async function* sampleVersions(
  view: TreeView,
  replicaId: number,
  strideBytes: number,
): AsyncGenerator<SampledVersion> {
  let [count, passedBytes, nextAt] = [0, 0, 0];
  for (const { reader } of tablesOfReplica(view, replicaId).flat()) {
    const { index } = reader.meta;
    const { offsets } = index.arrays;
    const [first, last] = blocksBetween(index, replicaStart(replicaId), replicaStart(replicaId + 1));
    for (let block = first; block <= last; block++) {
      const blockBytes = offsets[block + 1]! - offsets[block]!;
      while (nextAt < passedBytes + blockBytes) {
        const version = await versionAt(reader, block, (nextAt - passedBytes) / blockBytes);
        if (version !== undefined && readReplicaId(version.rowKey, 0) === replicaId) yield version;
        count++;
        nextAt = (count + ((count * GOLDEN_RATIO) % 1)) * strideBytes;
      }
      passedBytes += blockBytes;
    }
  }
}

/** The version at this share of the block's uncompressed bytes. */
async function versionAt(reader: TableReader, block: number, share: number): Promise<SampledVersion | undefined> {
  const { index } = reader.meta;
  const cursor = new TableCursor(reader);
  const versions: (SampledVersion & { readonly end: number })[] = [];
  let end = 0;
  try {
    while (!cursor.seek(index.separator(block), index.arrays.separators.revisions[block]!)) await cursor.load();
    while (cursor.valid && index.find(cursor.key, cursor.keyStart, cursor.keyLength, cursor.revision) === block) {
      const { key, keyStart, keyLength, valueLength, revision } = cursor;
      end += keyLength + valueLength;
      versions.push({ rowKey: copyBytes(key, keyStart, keyLength), revision, end });
      while (!cursor.next()) await cursor.load();
    }
  } finally {
    cursor.close();
  }
  return versions.find((version) => version.end > share * end);
}
