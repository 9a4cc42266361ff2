import type { Revision } from '../lsm/row-key.js';
import type { Message } from '../raft/message.js';
import type { Clock } from '../ports/clock.js';
import type { Network } from '../ports/network.js';
import type { Random } from '../ports/random.js';
import type { Complaints } from './complaints.js';
import type { PeerIdentity, PeerSelf } from './handshake.js';
import type { PeerLimits } from './limits.js';
import type { Refusal } from './refusal.js';
import type { ReceivedCall, WireAnswer } from './rpc.js';
import type { PeerCounters } from './stats.js';

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** Something that collects output during a loop turn. */
export interface Flushable {
  flush(): void;
}

/** What the connections of one transport share. */
export interface PeerHost {
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly self: PeerSelf;
  readonly limits: PeerLimits;
  readonly complaints: Complaints;
  readonly counters: PeerCounters;
  /** Where to connect to the node. */
  addressOf(nodeId: string): PeerAddress | undefined;
  /** Where it may be otherwise. */
  otherAddressesOf(nodeId: string): readonly PeerAddress[];
  /** Null if the peer is welcome. */
  admit(peer: PeerIdentity): Refusal | null;
  /** A peer says that this node was removed from the cluster. */
  removed(): void;
  /** A connection is in use from now on, until `unlinked`. */
  linked(peer: PeerIdentity): void;
  unlinked(peer: PeerIdentity): void;
  /** Asks for `flush` at the end of this loop turn. */
  wake(link: Flushable): void;
  messages(from: PeerIdentity, messages: Message[]): void;
  /** `answer` is called once. */
  asked(nodeId: string, question: ReceivedCall, answer: (answer: WireAnswer) => void): void;
  /** What the wall clock of the node shows. */
  clockHeard(nodeId: string, clock: Revision): void;
  up(nodeId: string): void;
  down(nodeId: string, reason: string): void;
}
