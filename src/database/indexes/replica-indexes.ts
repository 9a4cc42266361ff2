import type { Revision } from '../../base/times.ts';
import type { Key } from '../commands/key.ts';
import type { Version } from '../commands/state.ts';
import { ABSENT, BLOCKED, type Engine } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import { isTombstone } from '../../storage/lsm/record.ts';
import { CLUSTER_DATA, INDEXES, LATEST, spaceOf } from '../../storage/lsm/row-key.ts';
import { progressKey, readProgress, wholeFrom } from '../index-catalog/index-progress.ts';
import { ADOPTED, epochOf, type SchemaCache } from '../schemas/schema-cache.ts';

/** The cached state of one replica. It is valid until the replica adopts another set of indexes. */
interface Replica {
  readonly replicaId: number;
  readonly clusterDataChanges: number;
  adoptedEpoch: number | null;
  /** The revision from which an index is ready, by its id. */
  readonly readyAt: Map<number, Revision>;
}

type Eventually<T> = T | Promise<T>;

/**
 * Tells which indexes the replicas of this node have ready, by what they have applied. A query asks
 * this for each partition, so the answers are cached, and are promises only if they need the disk.
 */
export class ReplicaIndexes {
  readonly #engine: Engine;
  readonly #known: Pick<SchemaCache, 'epoch' | 'indexes'>;
  /** Indexed by partition. */
  readonly #replicas: (Replica | undefined)[] = [];

  constructor(engine: Engine, known: Pick<SchemaCache, 'epoch' | 'indexes'>) {
    this.#engine = engine;
    this.#known = known;
  }

  /**
   * Whether the replica has an index row for each value at `at` (rule only-whole-indexes). A newer set than
   * this node's may lack the index, and then writes no longer maintain it. Call this only when the replica
   * has reached `at` and no intent can still commit at or below `at`: after such an adoption, a resolve
   * stores values in the past without index rows.
   */
  isWhole(group: Group, id: number, at: Revision): Eventually<boolean> {
    const readyAt = this.readyAt(group, id);
    if (typeof readyAt === 'number') return this.#isWhole(group, id, at, readyAt);
    return readyAt.then((revision) => this.#isWhole(group, id, at, revision));
  }

  #isWhole(group: Group, id: number, at: Revision, readyAt: Revision): Eventually<boolean> {
    if (readyAt === Infinity || readyAt > at) return false;
    const epoch = this.adoptedEpoch(group);
    return typeof epoch === 'number' ? this.#isKept(id, epoch) : epoch.then((adopted) => this.#isKept(id, adopted));
  }

  #isKept(id: number, adoptedEpoch: number): boolean {
    const { epoch, indexes } = this.#known;
    return indexes.find(id) !== undefined && adoptedEpoch <= epoch;
  }

  /** The revision from which the replica has the index ready, or Infinity. */
  readyAt(group: Group, id: number): Eventually<Revision> {
    const { readyAt, replicaId } = this.#of(group);
    return (
      readyAt.get(id) ??
      this.#read(replicaId, INDEXES, progressKey(id, group.partition), (row) => {
        if (row === null) return Infinity;
        const revision = wholeFrom(readProgress(row.bytes, row.recordStart, row.recordLength), row.revision);
        if (revision !== Infinity) readyAt.set(id, revision);
        return revision;
      })
    );
  }

  /** The newest epoch that the replica had adopted at the time of the call. */
  adoptedEpoch(group: Group): Eventually<number> {
    const replica = this.#of(group);
    return (
      replica.adoptedEpoch ??
      this.#read(replica.replicaId, CLUSTER_DATA, ADOPTED, (row) => {
        replica.adoptedEpoch = row === null ? 0 : epochOf(row);
        return replica.adoptedEpoch;
      })
    );
  }

  #of({ partition, replicaId, clusterDataChanges }: Group): Replica {
    const known = this.#replicas[partition];
    if (known?.replicaId === replicaId && known.clusterDataChanges === clusterDataChanges) return known;
    return (this.#replicas[partition] = { replicaId, clusterDataChanges, adoptedEpoch: null, readyAt: new Map() });
  }

  #read<T>(replicaId: number, namespace: number, key: Key, take: (row: Version | null) => T): Eventually<T> {
    const engine = this.#engine;
    const space = spaceOf(replicaId, namespace);
    const show = (bytes: Uint8Array, recordStart: number, recordLength: number, revision: Revision): T =>
      take(isTombstone(bytes, recordStart) ? null : { bytes, recordStart, recordLength, revision });
    const code = engine.lookup(space, key.bytes, 0, key.bytes.length, key.hash, LATEST);
    if (code === ABSENT) return take(null);
    if (code !== BLOCKED) return show(engine.hit.bytes, engine.hit.start, engine.hit.length, engine.hit.revision);
    return engine
      .read(space, key.bytes, key.hash, LATEST)
      .then((found) => (found === null ? take(null) : show(found.record, 0, found.record.length, found.revision)));
  }
}
