import { compareBytes } from '../../base/bytes.js';
import { CairnError, errorOrThrow } from '../../base/errors.js';
import type { KeyRange } from '../../base/key-ranges.js';
import type { Principal } from '../../base/principal.js';
import type { Revision } from '../../base/times.js';
import type { KeyValue, RangeRequest, RangeResponse } from '../../encoding/codec/etcd-messages.js';
import type { PartRange } from '../../encoding/codec/part-protocol.js';
import type { ItemView } from '../../encoding/codec/versions.js';
import type { Engine } from '../../storage/engine/engine.js';
import { etcdError } from '../commands/etcd/errors.js';
import {
  etcdKeyOf,
  isOneKey,
  keyValueOf,
  MAX_ETCD_KEY_BYTES,
  userKeyOf,
  userRangeOf,
} from '../commands/etcd/layout.js';
import { Selection } from '../commands/etcd/selection.js';
import { systemKey } from '../commands/key.js';
import { mustBeKept, pinHistory } from '../reads/history-gone.js';
import type { PartReads } from '../reads/parts/part-reads.js';
import { PartSource } from '../reads/parts/part-source.js';
import type { Caller } from '../reads/scan.js';
import type { EtcdKeyspace, Position } from './keyspace.js';
import { RangeCounts } from './range-counts.js';

/** The limit for one response, and for all responses that a node is collecting at the same time. */
export const MAX_RANGE_RESPONSE_BYTES = 256 << 20;
const PAGE_ITEMS = 4096;
const PAGE_BYTES = 1 << 20;
/** How often a read of the latest revision begins again because that revision has left the history window. */
const MAX_RESTARTS = 3;

export interface Reader {
  /** Absent while authentication is off. Another node that serves the read checks this user's rights again. */
  readonly user?: Principal | undefined;
  readonly caller?: Caller | undefined;
}

/** A revision, and a log index from which on a replica has that revision. */
interface Snapshot {
  readonly revision: Revision;
  readonly index: number;
  readonly reader: Reader;
}

/** Serves etcd's Range from the local replica, or from another node's replica. The caller has checked the rights. */
export class RangeReads {
  readonly #keyspace: EtcdKeyspace;
  readonly #engine: Engine;
  readonly #parts: PartReads;
  readonly #counts = new RangeCounts();
  #collectedBytes = 0;

  constructor(keyspace: EtcdKeyspace, engine: Engine, parts: PartReads) {
    this.#keyspace = keyspace;
    this.#engine = engine;
    this.#parts = parts;
  }

  async read(request: RangeRequest, reader: Reader): Promise<RangeResponse> {
    let position = await this.#keyspace.position(request.serializable);
    // A lagging replica cannot tell whether the revision is in the future.
    if (request.serializable && request.revision > position.revision) position = await this.#keyspace.position();
    for (let restarts = 0; ; restarts++) {
      const snapshot = { revision: revisionOf(request, position), index: position.index, reader };
      const selection = new Selection(request);
      try {
        const count = await this.#select(request, snapshot, selection);
        const { kvs, more } = selection.finish();
        return { header: { revision: position.revision }, kvs, more, count };
      } catch (error) {
        const { code, extra, message } = errorOrThrow(error);
        if (code !== 'history_gone') throw error;
        if (request.revision > 0) throw etcdError('compacted', extra);
        if (restarts === MAX_RESTARTS) throw new CairnError('unavailable', message, { cause: error });
      } finally {
        this.#collectedBytes -= selection.bytes;
      }
      position = await this.#keyspace.heartbeat();
    }
  }

  /** Resolves with the number of keys in the range. */
  async #select(request: RangeRequest, snapshot: Snapshot, selection: Selection): Promise<number> {
    const { group } = this.#keyspace;
    const { generation } = group;
    if (isOneKey(request) && request.key.length <= MAX_ETCD_KEY_BYTES && group.appliedIndex >= snapshot.index) {
      const reading = this.#keyspace.readLocal(systemKey(userKeyOf(request.key)), snapshot.revision);
      const stored = reading instanceof Promise ? await reading.catch(errorOrThrow) : reading;
      // After an error, the range read below tries other replicas.
      if (group.generation === generation && !(stored instanceof CairnError)) {
        // The newest version of a key never leaves with the history.
        if (snapshot.revision < group.appliedRevision) mustBeKept(this.#engine, snapshot.revision);
        if (stored !== null && !this.#add(selection, keyValueOf(request.key, stored))) throw memoryRefusal(selection);
        return selection.count;
      }
    }
    return this.#selectRange(userRangeOf(request), snapshot, selection);
  }

  async #selectRange(range: KeyRange, snapshot: Snapshot, selection: Selection): Promise<number> {
    if (compareBytes(range.startKey, range.endKey!) >= 0) return 0;
    const pin = pinHistory(this.#engine, snapshot.revision);
    try {
      if (await this.#collect(range, snapshot, selection)) return selection.count;
      return await this.#counts.count(snapshot.revision, range, (part) => this.#count(part, snapshot));
    } finally {
      pin.release();
    }
  }

  /** Adds keys for as long as the selection wants them. Resolves with true if it has added the whole range. */
  async #collect(range: KeyRange, snapshot: Snapshot, selection: Selection): Promise<boolean> {
    const source = this.#open({ ...range, reverse: false, keysOnly: false, stored: true }, snapshot);
    let hasRoom = true;
    const add = ({ key, keyStart, keyLength, bytes, start, length, revision }: ItemView): void => {
      const etcdKey = etcdKeyOf(key.subarray(keyStart, keyStart + keyLength));
      hasRoom &&= this.#add(
        selection,
        keyValueOf(etcdKey, { bytes, recordStart: start, recordLength: length, revision }),
      );
    };
    try {
      while (!source.done && selection.wanted > 0) {
        mustBeWanted(snapshot);
        // Pages grow while a filter removes keys.
        await source.read(Math.min(Math.max(selection.wanted, selection.removed), PAGE_ITEMS), PAGE_BYTES, add);
        if (!hasRoom) throw memoryRefusal(selection);
      }
      return source.done;
    } finally {
      source.close();
    }
  }

  /** Returns false if the node has no room. The check precedes the copy, as the reads of a turn advance in lockstep. */
  #add(selection: Selection, found: KeyValue): boolean {
    if (this.#collectedBytes > MAX_RANGE_RESPONSE_BYTES) return false;
    const before = selection.bytes;
    selection.add(found);
    this.#collectedBytes += selection.bytes - before;
    return true;
  }

  async #count(range: KeyRange, snapshot: Snapshot): Promise<number> {
    const source = this.#open({ ...range, reverse: false, keysOnly: true, countOnly: true }, snapshot);
    let total = 0;
    try {
      while (!source.done) {
        mustBeWanted(snapshot);
        await source.read(PAGE_ITEMS, PAGE_BYTES, ({ count = 1 }) => void (total += count));
      }
      return total;
    } finally {
      source.close();
    }
  }

  #open(range: PartRange, { revision, index, reader: { user } }: Snapshot): PartSource {
    const timestamp = { revision, indexes: { get: () => index } };
    const partitions = [this.#keyspace.group.partition];
    return new PartSource(this.#parts, timestamp, partitions, user === undefined ? range : { ...range, user });
  }
}

function revisionOf({ revision }: RangeRequest, position: Position): Revision {
  if (revision <= 0) return position.revision;
  if (revision > position.revision) throw etcdError('future_revision');
  if (revision < position.compactRevision) throw etcdError('compacted', { minRevision: position.compactRevision });
  return revision;
}

function mustBeWanted({ reader }: Snapshot): void {
  if (reader.caller?.isOpen === false)
    throw new CairnError('deadline_exceeded', 'the client has cancelled the request');
}

function memoryRefusal({ bytes }: Selection): CairnError {
  if (bytes <= MAX_RANGE_RESPONSE_BYTES) return new CairnError('overloaded', 'too many large ranges at once; retry');
  const expected = `the range exceeds ${MAX_RANGE_RESPONSE_BYTES} bytes`;
  return new CairnError('too_large', `${expected}; read it in pages, with a limit`);
}
