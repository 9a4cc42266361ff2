import { copyInto } from '../../base/bytes.js';
import type { Entry } from '../../raft/entry.js';
import type { Group } from '../group.js';
import { PayloadSlabs } from '../../base/payload-slabs.js';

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
  readonly #byGroup = new WeakMap<Group, PayloadSlabs>();

  of(group: Group): PayloadSlabs {
    if (group.raft.configuration.members.length === 1) return this.#shared;
    let slabs = this.#byGroup.get(group);
    if (slabs === undefined) this.#byGroup.set(group, (slabs = new PayloadSlabs(GROUP_SLAB_BYTES)));
    return slabs;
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
      const { bytes } = slabs;
      slabs.take(length);
      copyInto(bytes, at, data);
      return { term, index, kind, revision, data: bytes.subarray(at, at + length) };
    });
  }
}
