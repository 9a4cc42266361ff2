import { copyInto } from '../../../base/bytes.ts';
import type { Entry } from '../../raft/entry.ts';
import type { Group } from '../group.ts';
import { PayloadSlabs } from '../../../base/payload-slabs.ts';

const SHARED_SLAB_BYTES = 256 * 1024;
/** The slabs of all partitions have this size together. With few partitions, entries of kilobytes then share slabs too. */
const ALL_GROUP_SLABS_BYTES = 2 << 20;

/**
 * Allocates memory for entry payloads. Single-member groups share slabs, because they free entries on apply. Other
 * groups keep entries for slow followers, and an idle group would pin a shared slab for a long time. Each such group
 * therefore has its own slabs. It frees entries in order, so at most two of its slabs are partly unused.
 */
export class EntryMemory {
  readonly #shared = new PayloadSlabs(SHARED_SLAB_BYTES);
  /** The index is the id of the group. */
  readonly #byGroup: (PayloadSlabs | undefined)[] = [];
  readonly #groupSlabBytes: number;
  #lastUsed = this.#shared;

  constructor(partitionCount: number) {
    this.#groupSlabBytes = Math.min(SHARED_SLAB_BYTES, Math.floor(ALL_GROUP_SLABS_BYTES / partitionCount));
  }

  /** Room that is reserved in the result is valid until the next call. */
  of(group: Group): PayloadSlabs {
    if (group.raft.configuration.members.length === 1) return this.#shared;
    // Otherwise each group would keep its last large entry.
    this.#lastUsed.forgetLarge();
    this.#lastUsed = this.#byGroup[group.groupId] ??= new PayloadSlabs(this.#groupSlabBytes);
    return this.#lastUsed;
  }

  /** Copies received entries. They are long-lived, and as views they would keep a whole network buffer in memory. */
  own(group: Group, entries: readonly Entry[]): readonly Entry[] {
    const slabs = this.of(group);
    return entries.map(({ term, index, kind, revision, data }) => {
      const { length } = data;
      const at = slabs.reserve(length);
      slabs.take(length);
      copyInto(slabs.bytes, at, data);
      return { term, index, kind, revision, data: slabs.view(at, length) };
    });
  }
}
