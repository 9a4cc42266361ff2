import { CairnError } from '../../base/errors.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { Channel, Connecting } from './channel.ts';
import { AuthError, type ClientError, unavailable, clientError, outcomeOf } from '../errors.ts';
import type { KnownCluster } from './known-cluster.ts';

export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** For an address that the user has not given: the id of the cluster that has named the address as its member. */
  readonly learnedIn?: string;
}

interface FirstChannelOptions {
  readonly endpoints: readonly Endpoint[];
  readonly connect: (endpoint: Endpoint) => Connecting;
  readonly clock: Clock;
  readonly headStartMs: number;
  readonly cluster: KnownCluster;
  readonly mayChangeCluster: boolean;
}

/**
 * Connects to the endpoints in their order, and keeps the first channel that opens. An attempt
 * begins when the one before has failed or has had its head start (as in RFC 8305), because each
 * endpoint in a zone that drops packets would otherwise cost a whole `connectTimeoutMs`. A node of
 * another cluster is taken only after all other attempts have failed, and never at a learned address.
 */
export class FirstChannel {
  /**
   * Rejects with a ClientError that has the reason for each endpoint, or at once when a node refuses
   * the token.
   */
  readonly opened: Promise<{ readonly channel: Channel; readonly index: number }>;
  readonly #options: FirstChannelOptions;
  readonly #attempts: Connecting[] = [];
  readonly #errors: ClientError[] = [];
  /** The first channel to another cluster. */
  #fallback: Awaited<FirstChannel['opened']> | null = null;
  #resolve!: (opened: Awaited<FirstChannel['opened']>) => void;
  #reject!: (error: ClientError) => void;
  #timer: Timer | null = null;
  #isOver = false;

  constructor(options: FirstChannelOptions) {
    this.#options = options;
    this.opened = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#tryNext();
  }

  cancel(cause: Error): void {
    this.#end(cause, null);
    this.#reject(unavailable(cause.message, cause));
  }

  #tryNext(): void {
    this.#timer?.cancel();
    const { endpoints, connect, clock, headStartMs } = this.#options;
    const index = this.#attempts.length;
    const endpoint = endpoints[index];
    if (endpoint === undefined) return;
    const attempt = connect(endpoint);
    this.#attempts.push(attempt);
    if (index + 1 < endpoints.length) this.#timer = clock.setTimer(headStartMs, () => this.#tryNext());
    attempt.channel.then(
      (channel) => this.#connected(channel, index),
      (error: Error) => this.#failed(connectError(endpoint, error)),
    );
  }

  #connected(channel: Channel, index: number): void {
    if (this.#isOver) return;
    const { cluster, mayChangeCluster, endpoints } = this.#options;
    const { learnedIn } = endpoints[index]!;
    if (learnedIn !== undefined) return this.#memberConnected(channel, index, learnedIn);
    if (cluster.has(channel.server)) return this.#keep({ channel, index });
    if (mayChangeCluster) this.#fallback ??= { channel, index };
    const remedy = 'If the cluster was replaced on purpose, create a new client, which accepts it';
    this.#failed(unavailable(`${cluster.describeOther(channel)}. ${remedy}`));
  }

  #memberConnected(channel: Channel, index: number, learnedIn: string): void {
    const isMember = channel.server.clusterId === learnedIn && this.#options.cluster.has(channel.server);
    // An operator who points the endpoints at another cluster means to move the clients, even if old members still run.
    if (isMember && this.#fallback === null) this.#keep({ channel, index });
    else this.#failed(unavailable(`${channel.endpoint} is not in the cluster of the client's endpoints`));
  }

  #keep(opened: Awaited<FirstChannel['opened']>): void {
    this.#end(
      new Error('this connection attempt was cancelled, because another endpoint answered first'),
      this.#attempts[opened.index]!,
    );
    this.#resolve(opened);
  }

  #failed(error: ClientError): void {
    if (this.#isOver) return;
    this.#errors.push(error);
    // All nodes of one cluster know the same users.
    const isRefused = error instanceof AuthError && this.#options.cluster.hasId(error.extra['clusterId']);
    if (!isRefused && this.#errors.length < this.#options.endpoints.length) return this.#tryNext();
    if (!isRefused && this.#fallback?.channel.usable === true) return this.#keep(this.#fallback);
    this.#end(error, null);
    this.#reject(asOne(this.#errors));
  }

  #end(cause: Error, kept: Connecting | null): void {
    this.#isOver = true;
    this.#timer?.cancel();
    for (const attempt of this.#attempts) if (attempt !== kept) attempt.cancel(cause);
  }
}

/** Combines the errors of all endpoints. A refusal takes priority, because a retry will not make it go away. */
function asOne(errors: readonly ClientError[]): ClientError {
  const refusal = errors.find(({ outcome }) => outcome === 'refused');
  if (refusal !== undefined || errors.length === 1) return refusal ?? errors[0]!;
  const messages = errors.map(({ message }) => message).join('; ');
  return unavailable(messages, errors.at(-1));
}

/**
 * A refusal keeps its code, unless it comes from a stranger at a learned address. Any other error means that the node
 * can't be reached.
 */
function connectError({ host, port, learnedIn }: Endpoint, error: Error): ClientError {
  const isRefusal = error instanceof CairnError && outcomeOf(error.code) === 'refused';
  if (isRefusal && (learnedIn === undefined || learnedIn === error.extra?.['clusterId'])) return clientError(error);
  return unavailable(`${host}:${port} can't be reached: ${error.message}`, error);
}
