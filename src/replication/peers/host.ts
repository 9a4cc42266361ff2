import type { HealthReport } from '../../base/slowness.ts';
import type { Revision } from '../../base/times.ts';
import type { DataDirectory } from '../raft/configuration.ts';
import type { Message } from '../raft/message.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Network } from '../../ports/network.ts';
import type { Random } from '../../ports/random.ts';
import type { ThrottledWarnings } from './throttled-warnings.ts';
import type { PeerIdentity, PeerSelf, PeerAddress } from './handshake.ts';
import type { PeerHello } from './hello-exchange.ts';
import type { PeerLimits } from './limits.ts';
import type { Lineage } from './lineage.ts';
import type { Refusal } from './refusal.ts';
import type { ReceivedCall, WireResponse } from './rpc.ts';
import type { PeerCounters } from './stats.ts';

/** Something that collects output during a loop turn. */
export interface Flushable {
  flush(): void;
}

/** The events that connections report to the user of the transport. */
export interface LinkListeners {
  /** A node refused this one because it was removed from the cluster. */
  readonly onRemoved?: () => void;
  /** A node refused this one because the cluster has more partitions by now. */
  readonly onSplit?: () => void;
  /** A node of any cluster has called this node as a member. The caller is not admitted yet. */
  readonly onMemberCall?: (caller: PeerHello) => void;
  /**
   * All messages of one received chunk. The data of entries are views of the chunk. Nobody writes
   * to it, so they may be kept.
   */
  readonly onMessages: (from: DataDirectory, messages: Message[]) => void;
  /** Called when the outgoing connection is established. The incoming connection may still be down. */
  readonly onPeerUp: (nodeId: string) => void;
  readonly onPeerDown: (nodeId: string, reason: string) => void;
  /** The peer seems to have crashed or frozen. That may be wrong, and may be reported several times. */
  readonly onPeerGone?: (nodeId: string) => void;
  /** Reports the wall clock of a connected node, twice a second. */
  readonly onClock?: (nodeId: string, clock: Revision) => void;
  /** Returns the report that accompanies this node's pings. */
  readonly health?: () => HealthReport;
  /** Called for each report, which accompanies each ping. */
  readonly onHealth?: (nodeId: string, report: HealthReport) => void;
}

/** Tells a member's process from the processes that run on copies of its data directory. */
export interface ProcessGuard {
  /** This node's lineage for its hellos, and its durable log position for its pongs. */
  readonly lineage: Lineage | undefined;
  readonly logPosition: number;
  mayCall(nodeId: string, address: PeerAddress): boolean;
  /** Calls `done` with null unless the peer is a copy. `dialed` is where this node has reached the peer. */
  verify(peer: PeerIdentity, dialed: PeerAddress | undefined, done: (verdict: Refusal | null) => void): void;
  /** Called when a verified peer has also been admitted. */
  linked(peer: PeerIdentity): void;
  /** Called with the log position in a pong of the peer. */
  reported(peer: PeerIdentity, logPosition: number): void;
}

/** What the connections of one transport share. */
export interface PeerHost {
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly self: PeerSelf;
  readonly limits: PeerLimits;
  readonly warnings: ThrottledWarnings;
  readonly counters: PeerCounters;
  readonly listeners: LinkListeners;
  readonly guard: ProcessGuard | undefined;
  /** Where to connect to the node. */
  addressOf(nodeId: string): PeerAddress | undefined;
  /** Fallback addresses of the node. */
  otherAddressesOf(nodeId: string): readonly PeerAddress[];
  /** Returns why the peer is rejected, or null to accept it. */
  admit(peer: PeerIdentity): Refusal | null;
  /** A connection is in use from now on, until `unlinked`. */
  linked(peer: PeerIdentity): void;
  unlinked(peer: PeerIdentity): void;
  /** Reports the peer as gone if it has no connection to this node, and no process answers at its address. */
  checkPeer(nodeId: string): void;
  /** Asks for `flush` at the end of this loop turn. */
  wake(link: Flushable): void;
  /** `respond` is called once. */
  handle(nodeId: string, request: ReceivedCall, respond: (response: WireResponse) => void): void;
}
