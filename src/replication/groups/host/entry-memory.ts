import { copyInto } from '../../../base/bytes.js';
import type { Entry } from '../../raft/entry.js';
import type { Group } from '../group.js';
import { PayloadSlabs } from '../../../base/payload-slabs.js';

const SHARED_SLAB_BYTES = 256 * 1024;
const GROUP_SLAB_BYTES = 8 * 1024;

/**
 * The memory for payloads of entries. Groups with one member share slabs, as they need entries only
 * until these are applied. Other groups keep entries for slow followers, quiet groups for long. So
 * each has its own slabs: it releases entries in order, and keeps at most two slabs longer than
 * needed.
 */
export class EntryMemory {
  readonly #shared = new PayloadSlabs(SHARED_SLAB_BYTES);
  /** The index is the id of the group. */
  readonly #byGroup: (PayloadSlabs | undefined)[] = [];

  of(group: Group): PayloadSlabs {
    if (group.raft.configuration.members.length === 1) return this.#shared;
    return (this.#byGroup[group.groupId] ??= new PayloadSlabs(GROUP_SLAB_BYTES));
  }

  /**
   * Copies received entries. They are views of a network chunk that holds much else, and are kept
   * for long.
   */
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
