import { setTimeout as after } from 'node:timers/promises';
import { clockStepsOf } from '../../client/clock-steps.ts';
import { useClockSteps } from '../terminal/cluster-times.ts';
import { demandRevision } from '../../client/bulk.ts';
import { CairnClient, UnavailableError } from '../../client/index.ts';
import { clientAccess } from './client-tls.ts';
import { fetchNode, tlsOptionsOf, type TlsOptions } from './fetch-node.ts';
import { nodeUrl } from './call-http.ts';
import type { ConnectionOptions } from './connection-options.ts';
import { messageOf, NotServingError, UsageError } from '../exit-code.ts';
import type { ConsistencyFlags } from '../input/consistency-options.ts';

export interface ClientOptions extends ConnectionOptions, ConsistencyFlags {
  /**
   * The command makes many calls. The client sends each to its leader, and retries while a node
   * restarts.
   */
  readonly isBulk?: boolean;
  /** The command reads a long stream, which continues at other members of the cluster if the endpoints fail. */
  readonly isStream?: boolean;
}

const CONNECT_TIMEOUT_MS = 5000;
/** A node answers a hello at once. If it does not, an HTTP port is the most likely cause. */
const TIMEOUT_MS = 500;

/**
 * Connects, runs `work` and disconnects, whatever happens. Rejects at once when no endpoint
 * answers.
 */
export async function withClient<T>(options: ClientOptions, work: (client: CairnClient) => Promise<T>): Promise<T> {
  const access = clientAccess(options);
  const client = new CairnClient({
    ...access,
    ...(options.consistency === undefined ? {} : { consistency: options.consistency }),
    clientName: 'cairn-cli',
    deadlineMs: options.timeoutMs,
    connectTimeoutMs: Math.min(options.timeoutMs, CONNECT_TIMEOUT_MS),
    routing: (options.isBulk === true || options.isStream === true) && options.isMapped !== true,
    ...(options.isBulk !== true && { maxAttempts: 3 }),
  });
  if (options.minRevision !== undefined) demandRevision(client, options.minRevision);
  try {
    await connect(client, access.endpoints, options);
    useClockSteps(clockStepsOf(client));
    return await work(client);
  } finally {
    await client.close();
  }
}

/** Node.js says this of a certificate for another host. The client keeps only the message. */
const OTHER_NAME = "does not match certificate's altnames";

async function connect(client: CairnClient, endpoints: readonly string[], options: TlsOptions): Promise<void> {
  const connected = new AbortController();
  const connecting = client.connect().then(() => connected.abort());
  await Promise.race([connecting.catch(() => undefined), after(TIMEOUT_MS, undefined, { ref: false })]);
  const httpPort = connected.signal.aborted ? undefined : await findHttpPort(endpoints, options, connected.signal);
  if (httpPort !== undefined) {
    throw new UsageError(`${httpPort} is an HTTP port; --endpoints takes the client port of a node, 9090 by default`);
  }
  const tlsHint =
    options.tlsCa === undefined
      ? ', and --tls-ca is needed if the nodes have TLS'
      : ', and --tls-ca the authority that has signed its certificate';
  await connecting.catch((error: unknown) => {
    if (!(error instanceof UnavailableError)) throw error;
    if (error.extra['otherCluster'] === true) throw new UsageError(error.message, { cause: error });
    const message = messageOf(error);
    const hint = message.includes(OTHER_NAME)
      ? 'The certificate does not match the name in --endpoints. --tls-server-name says which name to expect.'
      : `Is a node running there? --endpoints takes its client port, 9090 by default${tlsHint}.`;
    throw new NotServingError(`${message}\n${hint}`, { cause: error });
  });
}

/**
 * The first endpoint that speaks HTTP. The HTTP port of a node does not answer a hello: it waits
 * for the rest of the request.
 */
async function findHttpPort(
  endpoints: readonly string[],
  options: TlsOptions,
  connected: AbortSignal,
): Promise<string | undefined> {
  // Whoever listens there gets no token.
  const tls = tlsOptionsOf(options);
  const signal = AbortSignal.any([connected, AbortSignal.timeout(CONNECT_TIMEOUT_MS)]);
  const areHttp = await Promise.all(
    endpoints.map((endpoint) =>
      fetchNode(nodeUrl({ address: endpoint, port: 'a client port', ...tls }, '/'), { signal }, tls).then(
        ({ body }) => {
          body.destroy();
          return true;
        },
        () => false,
      ),
    ),
  );
  return endpoints.find((_, i) => areHttp[i]);
}
