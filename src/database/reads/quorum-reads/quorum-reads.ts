import { bugPlanted } from '../../../base/mutations.js';
import { PayloadSlabs } from '../../../base/payload-slabs.js';
import type { Revision } from '../../../base/times.js';
import type { ClusterContext } from '../../../replication/cluster/context.js';
import type { StoredVersion } from '../../../encoding/codec/versions.js';
import type { Key } from '../../commands/key.js';
import { ABSENT, BLOCKED } from '../../../storage/engine/engine.js';
import type { FoundRecord, Hit } from '../../../storage/engine/point-read.js';
import type { Group } from '../../../replication/groups/group.js';
import { recordExpiresAt } from '../../../storage/lsm/record.js';
import { LATEST, spaceOf, USER_DATA } from '../../../storage/lsm/row-key.js';
import type { OpenRecords } from '../../transactions/open-records.js';
import { shownVersion } from '../read-version.js';
import { CONFIRM, confirmTerms } from './confirm-rpc.js';
import { QuorumRounds } from './quorum-rounds.js';
import type { PeerRanks } from './peer-ranks.js';
import type { RoundSchedule } from './round-schedule.js';

const SLAB_BYTES = 16 << 10;

/** Reads the key after a ReadIndex round. */
export type ReadWithRound = (key: Key) => Promise<StoredVersion | null>;

/** Exactly one of these is called, possibly before the read returns. */
export interface ReadCallbacks {
  readonly resolve: (version: StoredVersion | null) => void;
  readonly reject: (error: unknown) => void;
}

interface Read extends ReadCallbacks {
  readonly key: Key;
  /** The timestamp of an earlier ReadIndex round: the clocks of a quorum stay above it. */
  readonly bound: Revision;
  readonly withRound: ReadWithRound;
}

/**
 * Linearizable reads of one key from the local replica, confirmed by one other node (quorum-rounds.ts).
 *
 * Such a confirmation binds no clock. So it serves only answers that later reads can't contradict
 * by an earlier clock: a value that has not expired, or a key that was deleted or never written. An
 * expired value and a locked key need a ReadIndex round.
 */
export class QuorumReads {
  readonly #context: ClusterContext;
  readonly #records: OpenRecords;
  readonly #slabs = new PayloadSlabs(SLAB_BYTES);
  readonly #rounds: QuorumRounds<Read>;

  constructor(context: ClusterContext, records: OpenRecords, peers: PeerRanks, schedule: RoundSchedule) {
    this.#context = context;
    this.#records = records;
    this.#rounds = new QuorumRounds(context.host, peers, schedule, {
      confirmed: (group, reads, timestamp) => {
        for (const read of reads) this.#lookUp(group, read, timestamp);
      },
      unconfirmed: (reads) => reads.forEach(passRound),
      failed: (reads, error) => reads.forEach(({ reject }) => reject(error)),
    });
    context.serve(CONFIRM, async (questions) => confirmTerms(context.host, questions));
  }

  /** Whether `get` is worth a try. */
  serves(group: Group, key: Key): boolean {
    const { length } = group.raft.configuration.voters;
    return (length === 2 || length === 3) && this.#context.features.has('pair-reads') && !this.#mayBeLocked(key);
  }

  get(group: Group, key: Key, bound: Revision, withRound: ReadWithRound): Promise<StoredVersion | null> {
    const { roundTrips, engine } = this.#context;
    // An absent key would need a ReadIndex round after the confirmation: a second round trip.
    if (roundTrips.longestMs > 0 && engine.history.floor > bound) return withRound(key);
    return new Promise((resolve, reject) => this.#rounds.add(group, { key, bound, withRound, resolve, reject }));
  }

  /** Whether this node leads the group, and forms a quorum with any other voter. */
  leadsWithQuorumOfTwo({ raft, isServing }: Group): boolean {
    const { joint, voters } = raft.configuration;
    return isServing && !raft.repairing && !joint && voters.length <= 3 && voters.includes(raft.id);
  }

  /** Reads at the leader's commit index, for a node that asks a follower itself (remote-gets.ts). */
  getUnconfirmed(group: Group, read: Read): void {
    const { host } = this.#context;
    const { raft } = group;
    const timestamp = Math.max(host.now(), group.lastRevision, raft.latestTimestamp);
    const applying = bugPlanted('pair-read-before-applied') ? null : host.whenReached(group, raft.commitIndex);
    if (applying === null) return this.#lookUp(group, read, timestamp);
    applying.then(() => (group.raft === raft ? this.#lookUp(group, read, timestamp) : passRound(read)), read.reject);
  }

  #mayBeLocked({ partition, bytes }: Key): boolean {
    const records = this.#records;
    if (records.intentCount === 0 && records.unreadCount === 0) return false;
    return !records.isRead(partition) || records.holderOf(partition, bytes) !== null;
  }

  #lookUp(group: Group, read: Read, timestamp: Revision): void {
    const { key } = read;
    if (this.#mayBeLocked(key)) {
      passRound(read);
      return;
    }
    const { engine } = this.#context;
    const { bytes, hash } = key;
    const space = spaceOf(group.replicaId, USER_DATA);
    try {
      const code = engine.lookup(space, bytes, 0, bytes.length, hash, LATEST);
      if (code !== BLOCKED) this.#answer(read, code === ABSENT ? null : this.#copyOf(engine.hit), timestamp);
      else
        engine
          .read(space, bytes, hash, LATEST)
          .then((newest) => this.#answer(read, newest, timestamp))
          .catch(read.reject);
    } catch (error) {
      read.reject(error);
    }
  }

  /** Small copies share a slab, because a separate allocation would cost more than the lookup. */
  #copyOf({ bytes, start, length, revision }: Hit): FoundRecord {
    const record = this.#slabs.view(this.#slabs.reserve(length), length);
    this.#slabs.take(length);
    record.set(bytes.subarray(start, start + length));
    return { record, revision };
  }

  #answer(read: Read, newest: FoundRecord | null, timestamp: Revision): void {
    const version = shownVersion(newest, Math.max(timestamp, newest?.revision ?? 0), this.#context.engine.clockSteps);
    if (version === null && this.#mayHaveExpired(read, newest)) passRound(read);
    else read.resolve(version);
  }

  /** A compaction leaves no trace of a value that has expired below the history floor. */
  #mayHaveExpired({ bound }: Read, newest: FoundRecord | null): boolean {
    if (bugPlanted('pair-read-judges-expiry')) return false;
    return (newest !== null && recordExpiresAt(newest.record, 0) !== 0) || this.#context.engine.history.floor > bound;
  }
}

function passRound({ key, withRound, resolve, reject }: Read): void {
  withRound(key).then(resolve, reject);
}
