import { CairnError } from '../../base/errors.ts';
import { belowLowestReason } from '../../base/versions.ts';
import type { PeerFrameSplitter } from '../../encoding/codec/peer-frame.ts';
import { decodeError } from '../../encoding/codec/client-protocol.ts';
import { decodePeerFrame, peerWire, type PeerFrameFields } from '../../encoding/codec/peer-protocol.ts';
import type { Connection } from '../../ports/network.ts';
import { checkHello, helloFields, type PeerSelf, type PeerAddress, type PeerIdentity } from './handshake.ts';
import type { PeerHost } from './host.ts';
import { DEFAULT_PEER_LIMITS } from './limits.ts';
import { PeerSocket, type SocketOwner } from './peer-socket.ts';
import type { Rpc } from './rpc.ts';

export interface SeedCallOptions extends Pick<PeerHost, 'network' | 'clock'> {
  /** A node without a cluster: its `clusterId` is ''. */
  readonly self: PeerSelf;
  readonly timeoutMs: number;
}

/**
 * Calls a node of a cluster that this node does not belong to yet: see RequestReceiver. Rejects
 * with `unavailable` and the reason, or with `membership_refused` if that cluster is below the lowest version.
 */
export async function callSeed<Request, Response>(
  { network, clock, self, timeoutMs }: SeedCallOptions,
  { host, port }: PeerAddress,
  rpc: Rpc<Request, Response>,
  request: Request,
): Promise<Response> {
  const failed = (reason: string): CairnError => new CairnError('unavailable', `${host}:${port}: ${reason}`);
  const stream = await network.connect(host, port).catch((error: Error): Connection => {
    throw failed(error.message);
  });
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(timeoutMs, () => socket.destroy(`no response within ${timeoutMs} ms`));
    let isGreeted = false;
    const take = ({ hello, refusal, answers }: PeerFrameFields): void => {
      if (refusal) socket.destroy(refusal.text ?? 'refused');
      const response = answers?.[0];
      if (response) {
        const body = (response.body ?? new Uint8Array(0)).slice();
        if (response.status === peerWire.AnswerStatus.FAILED) reject(decodeError(body));
        else resolve(rpc.response.decode(body));
        socket.destroy('answered');
      }
      if (isGreeted || !hello) return;
      isGreeted = true;
      const checked = checkHello(hello, self, socket.certifiedNodes);
      if ('code' in checked) socket.refuse(checked);
      else ask(checked);
    };
    const ask = ({ nodeId, clusterVersion, mapEpoch }: PeerIdentity): void => {
      // An old cluster would enter this node into its map, and then wait for the node forever.
      const outdated = belowLowestReason(`node "${nodeId}"`, clusterVersion);
      if (outdated === null) {
        socket.writeFields({ requests: [{ id: 1, body: rpc.request.encode(request), timeoutMs, rpc: rpc.number }] });
        return;
      }
      // A node without a map may not know its version yet.
      if (mapEpoch > 0) reject(new CairnError('membership_refused', outdated));
      socket.destroy(`node "${nodeId}" has not joined a cluster yet`);
    };
    const owner: SocketOwner = {
      received(frames: PeerFrameSplitter) {
        frames.maxBodyBytes = DEFAULT_PEER_LIMITS.maxFrameBytes;
        try {
          while (socket.isOpen && frames.next()) take(decodePeerFrame(frames.bytes, frames.start, frames.end));
        } catch (error) {
          socket.destroy((error as Error).message);
        }
      },
      closed(reason) {
        timer.cancel();
        // No effect after a response.
        reject(failed(reason));
      },
    };
    const socket = new PeerSocket(stream, clock, DEFAULT_PEER_LIMITS, owner);
    socket.writeFields({ hello: helloFields(self, '', 'join') });
  });
}
