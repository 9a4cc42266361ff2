// The responses of a round arrive one node after the other, and the clients send their next reads at once. If each loop
// turn began a round, the rounds would shrink until nearly every read had its own packets. So a busy node collects new
// reads until its previous round has ended, as group commit does with writes.
//
// A node with few reads never waits. A busy node waits neither for another zone nor for a node that was late, and at
// most LATE_MS for a node that has just stalled.

import { CairnError } from '../../../base/errors.ts';
import { detour } from '../../../base/failpoints.ts';
import type { PeerCall, Rpc } from '../../../replication/peers/rpc.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import { CONFIRM_TIMEOUT_MS, LATE_MS, type RankedPeer, type PeerRanks } from './peer-ranks.ts';

/** A node is busy while this many reads are collected, or belong to rounds in progress. */
export const BUSY_READS = 16;
/** With fewer peers, a round has so few packets that overlapping rounds serve more reads than waiting does. */
const MIN_PEERS = 3;

/** Sends the reads that were collected. `asked` has the nodes that the round contacts anyway. */
export type RoundSender = (asked: Set<RankedPeer>) => void;

interface Round {
  readonly reads: number;
  /** One item for each request without a response that the next round waits for. */
  readonly awaited: RankedPeer[];
}

export class RoundSchedule {
  readonly #clock: Clock;
  readonly #ask: PeerCall;
  readonly #peers: PeerRanks;
  readonly #senders: RoundSender[] = [];
  #collectedReads = 0;
  #sentReads = 0;
  #round: Round = { reads: 0, awaited: [] };
  /** Set while the collected reads wait for the end of `#round`. */
  #timer: Timer | null = null;

  constructor({ clock, ask }: { readonly clock: Clock; readonly ask: PeerCall }, peers: PeerRanks) {
    this.#clock = clock;
    this.#ask = ask;
    this.#peers = peers;
  }

  onRound(sender: RoundSender): void {
    this.#senders.push(sender);
  }

  /** A sender has collected one more read for the next round. */
  collected(): void {
    if (this.#collectedReads++ === 0) this.#clock.defer(this.#endTurn);
  }

  /** Sends a request of the round that is beginning. `done` gets null if the node fails. */
  ask<Request, Response>(
    rpc: Rpc<Request, Response>,
    peer: RankedPeer,
    request: Request,
    done: (response: Response | null) => void,
  ): void {
    const round = this.#round;
    const askedMs = this.#clock.monotonicMs();
    if (this.#peers.isPrompt(peer) && round.awaited.push(peer) === 1) this.#sentReads += round.reads;
    void this.#ask(rpc, peer.nodeId, request, CONFIRM_TIMEOUT_MS).then(
      (response) => {
        this.#peers.responded(peer, this.#clock.monotonicMs() - askedMs);
        this.#ended(round, peer);
        done(response);
      },
      (error: unknown) => {
        if (!(error instanceof CairnError)) throw error;
        this.#peers.failed(peer);
        this.#ended(round, peer);
        done(null);
      },
    );
  }

  #ended(round: Round, peer: RankedPeer): void {
    const position = round.awaited.indexOf(peer);
    if (position === -1) return;
    round.awaited.splice(position, 1);
    if (round.awaited.length > 0) return;
    this.#sentReads -= round.reads;
    if (round !== this.#round || this.#timer === null) return;
    this.#timer.cancel();
    this.#timer = null;
    this.#clock.defer(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const isBusy = this.#peers.count >= MIN_PEERS && this.#collectedReads + this.#sentReads >= BUSY_READS;
    const waits = this.#round.awaited.length > 0 && (isBusy || detour('server-round-waits'));
    if (waits) this.#timer = this.#clock.setTimer(LATE_MS, this.#stopWaiting);
    else this.#begin();
  };

  readonly #stopWaiting = (): void => {
    this.#timer = null;
    for (const peer of this.#round.awaited) peer.rank = Math.max(peer.rank, LATE_MS);
    this.#clock.defer(() => this.#begin());
  };

  #begin(): void {
    this.#round = { reads: this.#collectedReads, awaited: [] };
    this.#collectedReads = 0;
    const asked = new Set<RankedPeer>();
    for (const send of this.#senders) send(asked);
  }
}
