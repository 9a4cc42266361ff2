// Both ends of a `join` connection that carries only the hellos. A node with an empty data directory learns from such a
// hello whether another node belongs to a cluster, and a member learns which process runs at an address. A running
// node responds through incoming-link.ts.

import { decodePeerFrame, type HelloFields, type PeerFrameFields } from '../../encoding/codec/peer-protocol.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Connection, Network } from '../../ports/network.ts';
import { checkHello, helloFields, type PeerAddress, type PeerIdentity, type PeerSelf } from './handshake.ts';
import { DEFAULT_PEER_LIMITS } from './limits.ts';
import { PeerSocket } from './peer-socket.ts';

const HELLO_TIMEOUT_MS = 5000;
/** Half of the time for which a connecting peer waits, because its hello can cause a probe. */
const PROBE_TIMEOUT_MS = DEFAULT_PEER_LIMITS.helloTimeoutMs / 2;

export type PeerHello = PeerIdentity & Pick<PeerSelf, 'clusterId'>;

/** Resolves with the hello of node `nodeId`, or with the reason why there is none. Closes the connection. */
export async function requestHello(
  connection: Connection,
  clock: Clock,
  self: PeerSelf,
  nodeId: string,
): Promise<PeerHello | string> {
  const { socket, received } = awaitHello(connection, clock);
  socket.writeFields({ hello: helloFields(self, nodeId, 'join') });
  const hello = await received;
  socket.destroy('the handshake is complete');
  if (typeof hello === 'string') return hello;
  const peer = checkHello(hello, self, socket.certifiedNodes, nodeId);
  return 'code' in peer ? peer.text : { ...peer, clusterId: hello.clusterId ?? '' };
}

/** Connects to the address and calls `requestHello`, within a short time limit. */
export function probe(
  { network, clock }: { readonly network: Network; readonly clock: Clock },
  self: PeerSelf,
  nodeId: string,
  { host, port }: PeerAddress,
): Promise<PeerHello | string> {
  return new Promise((resolve) => {
    // After a process pause, pending input is read before the timeout applies (rule sockets-before-timers).
    const timer = clock.setTimer(PROBE_TIMEOUT_MS, () => clock.defer(() => resolve('no response')));
    void network
      .connect(host, port)
      .then(
        (connection) => requestHello(connection, clock, self, nodeId),
        (error: Error) => error.message,
      )
      .then(resolve)
      .finally(() => timer.cancel());
  });
}

/** The sender of the hello, if it has a cluster map and calls this node as a member. It may belong to any cluster. */
export function memberCaller(hello: HelloFields, self: PeerSelf, socket: PeerSocket): PeerHello | null {
  const clusterId = hello.clusterId ?? '';
  const peer = checkHello(hello, { ...self, clusterId }, socket.certifiedNodes);
  return 'code' in peer || peer.purpose !== 'raft' || peer.mapEpoch === 0 ? null : { ...peer, clusterId };
}

/** Responds to `requestHello`, and rejects every other connection. */
export async function respondWithHello(
  connection: Connection,
  clock: Clock,
  self: PeerSelf,
  onMemberCall?: (caller: PeerHello) => void,
): Promise<void> {
  const { socket, received } = awaitHello(connection, clock);
  const hello = await received;
  if (typeof hello === 'string') return;
  const caller = memberCaller(hello, self, socket);
  if (caller !== null) onMemberCall?.(caller);
  const peer = caller ?? checkHello(hello, self, socket.certifiedNodes);
  if ('code' in peer) socket.refuse(peer);
  else if (peer.purpose === 'join') socket.finish({ hello: helloFields(self, peer.nodeId, 'join') }, 'responded');
  else
    socket.refuse({
      code: 'not_admitted',
      text: `node "${self.nodeId}" has an empty data directory and has ` + 'not joined a cluster yet',
    });
}

/** `received` resolves with the first frame's hello, or with the reason why the socket has closed. */
function awaitHello(
  connection: Connection,
  clock: Clock,
): { readonly socket: PeerSocket; readonly received: Promise<HelloFields | string> } {
  const { promise: received, resolve } = Promise.withResolvers<HelloFields | string>();
  const timer = clock.setTimer(HELLO_TIMEOUT_MS, () =>
    socket.destroy(`the peer sent no handshake within ${HELLO_TIMEOUT_MS} ms`),
  );
  const take = ({ hello, refusal }: PeerFrameFields): void =>
    hello ? resolve(hello) : socket.destroy(refusal?.text ?? 'the peer did not begin with a handshake');
  const socket: PeerSocket = new PeerSocket(connection, clock, DEFAULT_PEER_LIMITS, {
    received(frames) {
      try {
        if (frames.next()) take(decodePeerFrame(frames.bytes, frames.start, frames.end));
      } catch (error) {
        socket.destroy((error as Error).message);
      }
    },
    closed(reason) {
      timer.cancel();
      resolve(reason);
    },
  });
  return { socket, received };
}
