// An attempt to set a schema or to create an index may arrive late, or be repeated after it was executed. Meanwhile an
// administrator may have replaced or deleted that definition, and the attempt would bring the old definition back.
//
// So the change has a *fence*: an epoch of the schema set from before its first attempt. The change is rejected if its
// definition may have changed since (rule returned-call-changes-nothing). Each definition stores the epoch of its last
// change. If other definitions account for all epochs above the fence, this definition has not changed. An application
// can therefore declare all its indexes and schemas at once, without conflicts.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { schemaOf, type SchemaSet } from './schema-set.ts';

/** The fence of a client that repeats its requests. */
export interface CatalogFence {
  readonly epoch: number;
  /** An earlier attempt of the client may have been executed. */
  readonly isRepeated: boolean;
}

/**
 * Throws unless the change may be applied to `set`. `lostEpoch` is the epoch that an attempt of this node may have
 * replaced, or null.
 */
export type FenceCheck = (set: SchemaSet | null, lostEpoch: number | null) => void;

/** `change` calls the check before each attempt that would change the set. `prefix` is null for a new index. */
export async function withCatalogFence<T>(
  fence: CatalogFence | null,
  prefix: string | null,
  change: (check: FenceCheck) => Promise<T>,
): Promise<T> {
  const problem = 'another request changed the schemas or indexes at the same time';
  const conflict = new CairnError('precondition_failed', `${problem}; retry`);
  let isUncertain = fence?.isRepeated === true;
  try {
    return await change((set, lostEpoch) => {
      isUncertain ||= lostEpoch !== null;
      const epoch = fence?.epoch ?? lostEpoch;
      if (epoch === null || set === null) return;
      if (!isUnchangedSince(set, prefix, epoch)) throw conflict;
    });
  } catch (error) {
    if (errorOrThrow(error) !== conflict || !isUncertain) throw error;
    const message = `${problem}, so this change may have been made and then replaced; list the definitions to find out`;
    throw new CairnError('deadline_exceeded', message, { extra: { wasAnswered: true } });
  }
}

function isUnchangedSince(set: SchemaSet, prefix: string | null, epoch: number): boolean {
  const own = prefix === null ? undefined : schemaOf(set, prefix);
  if (own !== undefined) return own.version <= epoch;
  const versions = [...set.schemas.map(({ version }) => version), ...(set.indexes ?? []).map(({ id }) => id)];
  return versions.filter((version) => version > epoch).length === set.epoch - epoch;
}
