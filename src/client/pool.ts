import { CairnError } from '../base/errors.js';
import { backOffMs, sleep } from '../ports/backoff.js';
import { Channel, type ChannelOptions, type Connecting } from './channel.js';
import type { ClientPorts } from './client-ports.js';
import { AuthError, type ClientError, UnavailableError, clientError, outcomeOf } from './errors.js';
import type { Token } from './options.js';
import { requestToken, type TokenRequest } from './token.js';

export interface PoolOptions extends Omit<ChannelOptions, keyof ClientPorts | 'host' | 'port' | 'token'> {
  readonly token: Token | undefined;
  readonly endpoints: readonly { readonly host: string; readonly port: number }[];
  readonly backoffMs: number;
  readonly maxBackoffMs: number;
}

/** Finds a channel for a call. */
export interface Channels {
  /** One that can be used at once, or null. */
  readonly ready: Channel | null;
  /** Rejects with a ClientError. */
  connect(): Promise<Channel>;
  /** Call it when the channel's node can't serve a call for now. */
  leave(channel: Channel): void;
  /**
   * Waits before another try, longer after more failures, and at least as long as a node has said.
   */
  pause(failures: number, retryAfterMs?: number): Promise<void>;
}

/**
 * Keeps one channel open, to the first endpoint that answers, and goes to another when it breaks or
 * its node can't serve.
 */
export class EndpointPool implements Channels {
  readonly #ports: ClientPorts;
  readonly #options: PoolOptions;
  #channel: Channel | null = null;
  #connecting: Promise<Channel> | null = null;
  #attempt: Connecting | TokenRequest | null = null;
  /** The endpoint to try next. */
  #next = 0;
  #failedRounds = 0;
  #closed = false;

  constructor(options: PoolOptions, ports: ClientPorts) {
    this.#options = options;
    this.#ports = ports;
  }

  get ready(): Channel | null {
    return this.#channel !== null && this.#channel.usable ? this.#channel : null;
  }

  /**
   * Tries every endpoint once, after a back-off with jitter when the last round failed. Rejects
   * with a ClientError that has the reason for each, or at once when a node refuses the token.
   * Callers share one round.
   */
  connect(): Promise<Channel> {
    this.#connecting ??= this.#round().finally(() => {
      this.#connecting = null;
    });
    return this.#connecting;
  }

  /**
   * Goes to another endpoint, as the channel's node can't serve for now. Calls under way on the
   * channel are still answered.
   */
  leave(channel: Channel): void {
    if (this.#channel !== channel || this.#options.endpoints.length === 1) return;
    this.#channel = null;
    channel.end();
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  /** Disconnects. Calls under way are lost. */
  close(): void {
    this.#closed = true;
    const cause = new Error('the client was closed');
    this.#attempt?.cancel(cause);
    this.#channel?.destroy(cause);
  }

  async #round(): Promise<Channel> {
    if (this.#failedRounds > 0) await this.pause(this.#failedRounds);
    // Until it succeeds.
    this.#failedRounds++;
    const { endpoints } = this.#options;
    const errors: ClientError[] = [];
    const token = await this.#token();
    for (let i = 0; i < endpoints.length && !this.#closed; i++) {
      const endpoint = endpoints[this.#next]!;
      this.#next = (this.#next + 1) % endpoints.length;
      try {
        this.#attempt = Channel.connect({ ...this.#options, ...this.#ports, ...endpoint, token });
        const channel = await this.#attempt.channel;
        this.#failedRounds = 0;
        this.#channel = channel;
        return channel;
      } catch (error) {
        errors.push(connectError(`${endpoint.host}:${endpoint.port}`, error as Error));
        // All nodes know the same users.
        if (errors.at(-1) instanceof AuthError) break;
      }
    }
    throw asOne(errors);
  }

  #token(): Promise<string> {
    if (this.#closed) return Promise.resolve('');
    const request = requestToken(this.#options.token, this.#ports.clock, this.#options.connectTimeoutMs);
    this.#attempt = request;
    return request.token;
  }

  pause(failures: number, retryAfterMs = 0): Promise<void> {
    const { backoffMs, maxBackoffMs } = this.#options;
    const { clock, random } = this.#ports;
    // Up to twice as long, so that calls that were refused together don't return together.
    if (retryAfterMs > 0) return sleep(clock, retryAfterMs * (1 + random.uint32() / 0x1_0000_0000));
    return sleep(clock, backOffMs(random, backoffMs, maxBackoffMs, failures));
  }
}

/** Reports a refusal before nodes that can't be reached, because it does not go away by itself. */
function asOne(errors: readonly ClientError[]): ClientError {
  if (errors.length === 0) return new UnavailableError('unavailable', 'the client was closed', 'not_executed');
  const refusal = errors.find(({ outcome }) => outcome === 'refused');
  if (refusal !== undefined || errors.length === 1) return refusal ?? errors[0]!;
  const messages = errors.map(({ message }) => message).join('; ');
  return new UnavailableError('unavailable', messages, 'not_executed', { cause: errors.at(-1) });
}

/** A refusal keeps its code. Any other error means that the node can't be reached. */
function connectError(endpoint: string, error: Error): ClientError {
  if (error instanceof CairnError && outcomeOf(error.code) === 'refused') return clientError(error);
  return new UnavailableError('unavailable', `${endpoint} can't be reached: ${error.message}`, 'not_executed', {
    cause: error,
  });
}
