// In a large cluster, most gets arrive at a node without a replica of their partition. If the leader confirmed each
// forwarded get with a follower, the get would take two round trips, and would cause rounds on two nodes. So this node
// checks the pair itself: it asks the leader for the value and its term, and at the same time a follower for its term.
// Equal terms make the value linearizable (rule pairs-confirm-reads).
//
// A round sends one request to each node, for all of its keys and terms. A get that is declined or not confirmed is
// forwarded on its own by the router, which handles all errors and retries.

import { bugPlanted } from '../../../base/mutations.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import type { PartitionMap } from '../../../replication/cluster/partition-map.ts';
import { NO_MEMBER } from '../../../replication/raft/entry.ts';
import { DECLINED, GETS, type FollowerTerm, type ForwardedGet, type LeaderResult } from './gets-rpc.ts';
import { cover } from '../set-cover.ts';
import type { RankedPeer, PeerRanks } from './peer-ranks.ts';
import type { RoundSchedule } from './round-schedule.ts';

/** The most keys of one request. */
export const MAX_GETS = 256;

/** Exactly one of the two functions is called. */
export interface RemoteGet extends ForwardedGet {
  confirmed(version: StoredVersion | null): void;
  unconfirmed(): void;
}

/** The gets of one partition in one round. */
interface PartitionGets {
  readonly partition: number;
  readonly leader: RankedPeer;
  readonly followers: readonly RankedPeer[];
  readonly gets: RemoteGet[];
  /** Each of these is null until its node has responded or failed. */
  results: readonly LeaderResult[] | null;
  follower: (FollowerTerm & { readonly peer: RankedPeer }) | null;
}

/** What a round asks of one node. */
interface Batch {
  readonly peer: RankedPeer;
  readonly led: PartitionGets[];
  readonly followed: PartitionGets[];
  readonly gets: RemoteGet[];
}

export interface RemoteGetsOptions {
  readonly map: Pick<PartitionMap, 'holdersOf'>;
}

export class RemoteGets {
  readonly #options: RemoteGetsOptions;
  readonly #peers: PeerRanks;
  readonly #schedule: RoundSchedule;
  #collected = new Map<number, PartitionGets>();

  constructor(options: RemoteGetsOptions, peers: PeerRanks, schedule: RoundSchedule) {
    this.#options = options;
    this.#peers = peers;
    this.#schedule = schedule;
    schedule.onRound((asked) => this.#send(asked));
  }

  /** Adds a get to the next round. Returns false if the get must be forwarded on its own. */
  add(partition: number, leaderId: string, get: RemoteGet): boolean {
    const collected = this.#collected.get(partition) ?? this.#open(partition, leaderId);
    if (collected === null || collected.gets.length === MAX_GETS) return false;
    collected.gets.push(get);
    this.#schedule.collected();
    return true;
  }

  #open(partition: number, leaderId: string): PartitionGets | null {
    const { map } = this.#options;
    const peers = this.#peers;
    const others: RankedPeer[] = [];
    for (const nodeId of map.holdersOf(partition)) if (nodeId !== leaderId) others.push(peers.of(nodeId));
    if (others.length !== 2) return null;
    const leader = peers.of(leaderId);
    const followers = peers.candidates(others[0]!, others[1]);
    if (!peers.isAvailable(leader) || !peers.isAvailable(followers[0]!)) return null;
    const collected = { partition, leader, followers, gets: [], results: null, follower: null };
    this.#collected.set(partition, collected);
    return collected;
  }

  #send(asked: Set<RankedPeer>): void {
    if (this.#collected.size === 0) return;
    const collected = [...this.#collected.values()];
    this.#collected = new Map();
    for (const { leader } of collected) asked.add(leader);
    const candidates = collected.map(({ followers }) => followers);
    const chosen = cover(candidates, asked);
    const batches: Batch[] = [];
    collected.forEach((each, i) => {
      const batch = batchWithRoom(batches, each.leader, each.gets.length);
      batch.led.push(each);
      for (const get of each.gets) batch.gets.push(get);
      batchWithRoom(batches, chosen[i]!, 0).followed.push(each);
    });
    for (const batch of batches) this.#ask(batch);
  }

  #ask({ peer, led, followed, gets }: Batch): void {
    const partitions = followed.map(({ partition }) => partition);
    this.#schedule.ask(GETS, peer, { partitions, gets }, (response) => {
      let start = 0;
      for (const each of led) {
        each.results = response?.results.slice(start, start + each.gets.length) ?? [];
        start += each.gets.length;
        this.#settle(each);
      }
      followed.forEach((each, i) => {
        const reported = response?.terms[i];
        each.follower = { term: reported?.term ?? 0, member: reported?.member ?? NO_MEMBER, peer };
        this.#settle(each);
      });
    });
  }

  #settle({ gets, results, follower }: PartitionGets): void {
    if (results === null || follower === null) return;
    gets.forEach((get, i) => {
      const { term, voters, version } = results[i] ?? DECLINED;
      const isSameTerm = follower.term === term || bugPlanted('pair-read-any-term');
      if (isSameTerm && voters.includes(follower.member)) return get.confirmed(version);
      // The other follower may be of more use.
      if (voters.length > 0 && follower.term <= term) this.#peers.failed(follower.peer);
      get.unconfirmed();
    });
  }
}

function batchWithRoom(batches: Batch[], peer: RankedPeer, keyCount: number): Batch {
  let batch = batches.find((each) => each.peer === peer && each.gets.length + keyCount <= MAX_GETS);
  if (batch === undefined) batches.push((batch = { peer, led: [], followed: [], gets: [] }));
  return batch;
}
