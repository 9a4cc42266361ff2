// An address that the cluster has named may have passed to another cluster, which must not get the token. A node names
// its cluster even when it rejects a hello, so a first connection without the token asks for the cluster's id. The id is
// no secret: this prevents accidents, and only TLS stops an attacker.

import { CairnError } from '../../base/errors.ts';
import { Channel, type ChannelOptions, type Connecting } from './channel.ts';

/** Like `Channel.connect`. With `clusterId`, only a node of that cluster gets the token. */
export function connectWithin(clusterId: string | undefined, options: ChannelOptions): Connecting {
  if (clusterId === undefined || options.token === '') return Channel.connect(options);
  let attempt = Channel.connect({ ...options, token: '' });
  let cancelCause: Error | null = null;
  const channel = clusterIdOf(attempt).then((found) => {
    if (cancelCause !== null) throw cancelCause;
    if (found !== clusterId) {
      throw new CairnError('unavailable', 'the address of this former member belongs to another cluster');
    }
    attempt = Channel.connect(options);
    return attempt.channel;
  });
  return { channel, cancel: (cause) => attempt.cancel((cancelCause = cause)) };
}

async function clusterIdOf(probe: Connecting): Promise<unknown> {
  try {
    const channel = await probe.channel;
    channel.end();
    return channel.server.clusterId;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    const clusterId = error.extra?.['clusterId'];
    if (clusterId === undefined) throw error;
    return clusterId;
  }
}
