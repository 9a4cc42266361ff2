/**
 * Discovers the other ports of a node from the URL of one port.
 *
 * The node reports the port numbers on which it listens. These may not reach the node from here: Docker maps ports, and
 * the same number on this host may belong to another cluster. So each port is first asked for its identity, without a
 * token. The host always comes from the URL, so a response can't direct a token to another host.
 */
import { setTimeout as after } from 'node:timers/promises';
import { isOldRelease, oldRelease } from '../../base/old-release.ts';
import type { PortName } from '../../server/api/operations/data-calls.ts';
import type { PortsAnswer } from '../../server/api/operations/ports.ts';
import { errorOf, reasonOf } from './call-http.ts';
import { clientTls } from './client-tls.ts';
import { messageOf, NotServingError, UsageError } from '../exit-code.ts';
import { fetchNode, tlsOptionsOf, type TlsOptions } from './fetch-node.ts';
import { portOf } from './node-urls.ts';

export interface FoundNode {
  /** The address of each wanted port: a URL, or host:port for the client port. */
  readonly addresses: Readonly<Partial<Record<PortName, string>>>;
  /** The ports are mapped, as by Docker, so the addresses in the cluster map do not reach the nodes from here. */
  readonly isMapped: boolean;
}

interface Search {
  readonly tls: TlsOptions;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

type Found = FoundNode & Pick<PortsAnswer, 'clusterId' | 'ready'>;

const FLAGS = { http: '--http', management: '--management', client: '--endpoints' } as const;
const HIGHEST_PORT = 65_535;
const MAX_WAIT_MS = 5000;
/** How long the other nodes may take after the first one that is ready. */
const GRACE_MS = 250;
/** A variable or the current context is easily forgotten. */
const WHERE_URLS_COME_FROM =
  'The URL comes from --url, CAIRN_URL or a context; `cairn context list` shows the contexts';

/**
 * The nodes that answer, at least one: those that are ready first, else in the order of `urls`.
 * Rejects with a NotServingError, a UsageError, or the error for a node that is too old.
 */
export async function findNodes(
  urls: readonly URL[],
  wanted: readonly PortName[],
  options: TlsOptions & { readonly timeoutMs: number },
): Promise<FoundNode[]> {
  const over = new AbortController();
  const { signal } = over;
  const search = { tls: tlsOptionsOf(options), timeoutMs: Math.min(options.timeoutMs, MAX_WAIT_MS), signal };
  const results: (Found | Error | null)[] = urls.map(() => null);
  const asked = urls.map(async (url, i) => {
    const result = await findNode(url, wanted, search).catch((error: Error) => error);
    results[i] = result;
    if (result instanceof Error || !result.ready) throw new Error('the node cannot be reached, or is not ready yet');
  });
  const all = Promise.allSettled(asked);
  const grace = Promise.any(asked).then(() => after(GRACE_MS, undefined, { signal }));
  await Promise.race([all, grace.catch(() => undefined)]);
  over.abort();
  const found = results.filter((result): result is Found => result !== null && !(result instanceof Error));
  if (found.length === 0) {
    const errors = results.filter((result) => result instanceof Error);
    const lines = [...errors.map(messageOf), WHERE_URLS_COME_FROM];
    throw (
      errors.find((error) => error instanceof UsageError || isOldRelease(error)) ??
      new NotServingError(lines.join('\n'))
    );
  }
  const clusters = new Set(found.map(({ clusterId }) => clusterId));
  if (clusters.size > 1) {
    throw new UsageError(`the URLs belong to different clusters: ${[...clusters].join(' and ')}`);
  }
  return found.toSorted((a, b) => Number(b.ready) - Number(a.ready));
}

async function findNode(url: URL, wanted: readonly PortName[], search: Search): Promise<Found> {
  const reported = await ask(url, search).catch((error: unknown) => {
    if (error instanceof UsageError || isOldRelease(error)) throw error;
    const reason = reasonOf(error, 'the HTTP port or the management port of a node', search.timeoutMs);
    throw new NotServingError(`${url.origin}: ${reason.replace('need --tls-ca', 'need https:// and --tls-ca')}`);
  });
  const addresses: Partial<Record<PortName, string>> = {};
  // The management port also has all calls of the HTTP port.
  for (const name of wanted) {
    addresses[name] =
      name === 'http' || name === reported.port ? url.origin : await findPort(url, name, reported, search);
  }
  const isMapped = reported.ports[reported.port] !== portOf(url);
  return { addresses, isMapped, clusterId: reported.clusterId, ready: reported.ready };
}

async function ask(url: URL, { tls, timeoutMs, signal }: Search): Promise<PortsAnswer> {
  const timeout = AbortSignal.timeout(timeoutMs);
  try {
    const answer = await fetchNode(new URL('/api/v1/ports', url), { signal: AbortSignal.any([signal, timeout]) }, tls);
    if (answer.status === 403) throw new UsageError(`${url.origin}: ${(await errorOf(answer)).message}`);
    const body = (await answer.json().catch(() => null)) as (PortsAnswer & { code?: string }) | null;
    if (answer.ok && typeof body?.clusterId === 'string' && body.ports instanceof Object) return body;
    // Every later release has this route.
    if (body?.code === 'route_not_found') throw oldRelease(url.origin, '0.1.x');
    throw new Error(`the server is not a Cairn node: it answers with status ${answer.status}`);
  } catch (error) {
    throw timeout.aborted ? timeout.reason : error;
  }
}

/**
 * Tries the port that is mapped as the URL's is (18080 for 8080, so 19090 for 9090), then the
 * node's own number.
 */
async function findPort(url: URL, name: PortName, reported: PortsAnswer, search: Search): Promise<string> {
  const own = reported.ports[name];
  if (own === undefined) throw new NotServingError(`${url.origin}: the node is starting`);
  const shifted = own + portOf(url) - (reported.ports[reported.port] ?? 0);
  const reasons: string[] = [];
  for (const port of new Set([shifted, own].filter((each) => each > 0 && each <= HIGHEST_PORT))) {
    const address = `${url.hostname}:${port}`;
    try {
      search.signal.throwIfAborted();
      if (name === 'client') return await checkClientPort(address, reported, search);
      return await checkManagementPort(new URL(`${url.protocol}//${address}`), reported, search);
    } catch (error) {
      if (isOldRelease(error)) throw error;
      reasons.push(`${address}: ${reasonOf(error, `a ${name} port`, search.timeoutMs)}`);
    }
  }
  const cause = `The node listens on port ${own}${name === 'management' ? ', on 127.0.0.1 unless it has --management-host' : ''}`;
  const remedy = `pass a reachable address with ${FLAGS[name]}, which \`cairn context set\` also accepts`;
  throw new NotServingError(
    [`${url.origin} answers, but its ${name} port was not found`, ...reasons, `${cause}; ${remedy}`].join('\n  '),
  );
}

async function checkManagementPort(url: URL, reported: PortsAnswer, search: Search): Promise<string> {
  const other = await ask(url, search);
  if (other.port !== 'management') throw new Error('this is an HTTP port, not a management port');
  if (other.clusterId !== reported.clusterId)
    throw new Error('this address belongs to a node of another cluster than the one in the URL');
  return url.origin;
}

async function checkClientPort(address: string, reported: PortsAnswer, { tls, timeoutMs }: Search): Promise<string> {
  const { AuthError, CairnClient } = await import('../../client/index.ts');
  const options = { clientName: 'cairn-cli', connectTimeoutMs: timeoutMs, routing: false };
  const client = new CairnClient({ endpoints: [address], ...clientTls(tls), ...options });
  try {
    const { clusterId } = await client.connect().catch((error: unknown) => {
      if (error instanceof AuthError) return { clusterId: error.extra['clusterId'] };
      if (isOldRelease(error)) throw error;
      throw new Error((error as Error).message.replace(`${address} can't be reached: `, ''));
    });
    if (clusterId !== reported.clusterId)
      throw new Error('this address belongs to a node of another cluster than the one in the URL');
    return address;
  } finally {
    await client.close();
  }
}
