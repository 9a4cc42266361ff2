// A backup has the definitions of indexes, but not their rows. A restore creates the indexes after the keys, because
// one build costs less than updating them with each write. A restore deletes no index: an index changes no result, and
// a program may request it by name.

import * as calls from '../../../client/management/calls.js';
import type { PastIndex } from '../../../streams/backup/restore/past-settings.js';
import { errorOrThrow } from '../../../base/errors.js';
import { ConflictError } from '../../../client/errors.js';
import type { IndexDefinition } from '../../../database/commands/index-rows.js';
import { parseIndexDefinition, withDefinition } from '../../../database/schemas/index-definitions.js';
import { callIndexes, UnsupportedError, UPGRADE_REMEDY, type HttpPort } from '../../connect/call-management.js';

const WITHOUT = 'Nothing was written; --no-indexes restores without the indexes';

/** Returns the indexes that the cluster lacks. Rejects before anything is written if one can't be created. */
export async function missingIndexes(past: readonly PastIndex[], port: HttpPort): Promise<PastIndex[]> {
  const { items, needsUpgrade } = await callIndexes(port, calls.listIndexes).catch((error: unknown) => {
    throw error instanceof UnsupportedError ? new UnsupportedError(`${error.message}. ${WITHOUT}`) : error;
  });
  if (needsUpgrade === true) {
    throw new UnsupportedError(`the backup has indexes, which need cluster version 8: ${UPGRADE_REMEDY}. ${WITHOUT}`);
  }
  // The nodes validate with the same function, which ignores ids.
  let all: readonly IndexDefinition[] = items.map((index) => ({ ...index, id: 0 }));
  return past.filter(({ name, prefix, fields }) => {
    try {
      const next = withDefinition(all, { ...parseIndexDefinition(name, { prefix, fields }), id: 0 });
      all = next ?? all;
      return next !== null;
    } catch (error) {
      const problem = `can't restore the index ${JSON.stringify(name)}: ${errorOrThrow(error).message}. ${WITHOUT}`;
      throw new ConflictError('index_refused', problem, 'refused');
    }
  });
}

/** The nodes build them in the background. */
export async function createIndexes(indexes: readonly PastIndex[], port: HttpPort): Promise<void> {
  for (const { name, ...definition } of indexes) await callIndexes(port, calls.createIndex(name, definition));
}
