// A client uses the first endpoint that answers. If the endpoints belong to different clusters, chance would decide
// which data a program reads and writes. So before its first call, the client also greets the other endpoints.

import type { Clock } from '../../ports/clock.ts';
import type { Channel, Connecting } from './channel.ts';
import { UnavailableError } from '../errors.ts';
import type { KnownCluster } from './known-cluster.ts';

/** The other endpoints get as long as the first has taken, and a margin. A silent endpoint delays the first call. */
const WAIT_MS = { margin: 250, max: 1000 };

/** Resolves with `first`, unless one of `others` leads to another cluster in time. Closes all other connections. */
export function compareEndpoints(
  first: Channel,
  others: Connecting[],
  cluster: KnownCluster,
  clock: Clock,
  startedMs: number,
): Connecting {
  let cancel: Connecting['cancel'] = () => undefined;
  const channel = new Promise<Channel>((resolve, reject) => {
    let isOver = false;
    const end = (error?: UnavailableError): void => {
      if (isOver) return;
      isOver = true;
      timer.cancel();
      for (const other of others) other.cancel(new Error('the endpoints were compared'));
      if (error === undefined) return resolve(first);
      first.destroy(error);
      reject(error);
    };
    const compare = ({ endpoint, server }: Channel): void => {
      if (cluster.isSame(first.server, server)) return;
      const text = `the endpoints ${first.endpoint} and ${endpoint} belong to different clusters; list only one cluster`;
      end(new UnavailableError('unavailable', text, 'not_executed', { extra: { otherCluster: true } }));
    };
    const waitMs = Math.min(WAIT_MS.max, first.openedMs - startedMs + WAIT_MS.margin);
    const timer = clock.setTimer(waitMs, () => clock.defer(end));
    void Promise.allSettled(others.map((other) => other.channel.then(compare))).then(() => end());
    cancel = (cause) => end(new UnavailableError('unavailable', cause.message, 'not_executed', { cause }));
  });
  return { channel, cancel };
}
