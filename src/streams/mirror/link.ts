// The connection of one node to the source. It speaks the binary protocol of clients, with the request `Mirror`. An
// edge may list the nodes of both clusters of a pair, so a connection is used only after its node has said that it is a
// source.

import { CairnError } from '../../base/errors.ts';
import type { Channel } from '../../client/connection/channel.ts';
import type { Endpoint } from '../../client/connection/first-channel.ts';
import { connectWithin } from '../../client/connection/learned-channel.ts';
import {
  encodeRequestFrame,
  errorFromWire,
  type RequestFields,
  type ResponseFields,
} from '../../encoding/codec/client-protocol.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Network } from '../../ports/network.ts';
import { failureAt, noConnection } from './link-errors.ts';
import { PageQueue } from './page-queue.ts';
import { usableMembers, type SourceMembers } from './source-members.ts';

/** How a mirror reaches its source, and what it follows there. */
export interface MirrorFrom {
  /** The client ports of the source's nodes. */
  readonly endpoints: readonly Endpoint[];
  readonly network: Network;
  /** Called for each new connection. Resolves with '' if there is no token. */
  readonly token: () => Promise<string>;
  /** The empty prefix stands for all keys. */
  readonly prefixes: readonly string[];
  /** The name of a standby, or '' for an edge. */
  readonly standby: string;
  /** Infinity sets no limit. */
  readonly maxStalenessMs: number;
}

export type MirrorFields = NonNullable<RequestFields['mirror']>;
export type MirrorAnswer = NonNullable<ResponseFields['mirror']>;

const CONNECT_MS = 5000;
/** The next endpoint is tried in parallel after this delay, so that a dead region does not cost the whole timeout. */
const HEAD_START_MS = 250;
/** A silent source gets a ping after this time. The connection closes after twice this time. */
const SILENCE_MS = 2500;
/** After all endpoints have failed, callers get that error at once for this long. */
const OFFLINE_MS = 200;

export class SourceConnection {
  readonly #channel: Channel;
  readonly #clock: Clock;
  /** The fields that identify the mirror in every request. */
  readonly #caller: MirrorFields;

  constructor(channel: Channel, clock: Clock, caller: MirrorFields) {
    this.#channel = channel;
    this.#clock = clock;
    this.#caller = caller;
  }

  get endpoint(): string {
    return this.#channel.endpoint;
  }

  get clusterId(): string {
    return this.#channel.server.clusterId ?? '';
  }

  get isUsable(): boolean {
    return this.#channel.usable;
  }

  /**
   * Rejects with the source's error, with `unavailable` if nothing was executed, or with `deadline_exceeded`. On a slow
   * link, the response may be queued after megabytes of pages. With `extendsTimeout`, the timeout therefore restarts if
   * any bytes have arrived.
   */
  call(fields: MirrorFields, timeoutMs: number, extendsTimeout = false): Promise<MirrorAnswer> {
    const channel = this.#channel;
    return new Promise((resolve, reject) => {
      if (!channel.usable) throw new CairnError('unavailable', `the connection to ${this.endpoint} has ended`);
      const end = (result: MirrorAnswer | CairnError): void => {
        timer.cancel();
        channel.forget(id);
        if (result instanceof CairnError) reject(result);
        else resolve(result);
      };
      const id = send(channel, {
        encode: (requestId) => encodeRequestFrame({ id: requestId, mirror: { ...this.#caller, ...fields } }),
        answered: ({ error, mirror }) => end(error ? errorFromWire(error) : (mirror ?? {})),
        lost: (executed, { message }) => end(lost(`the connection to ${this.endpoint} was lost: ${message}`, executed)),
      });
      let { receivedBytes } = channel;
      const late = (): void => {
        if (!extendsTimeout || channel.receivedBytes <= receivedBytes)
          return end(lost(`${this.endpoint} has not answered within ${timeoutMs} ms`, 'unknown'));
        ({ receivedBytes } = channel);
        timer = this.#clock.setTimer(timeoutMs, late);
      };
      let timer = this.#clock.setTimer(timeoutMs, late);
    });
  }

  /** Opens a stream of pages. The caller must `stop` it. */
  follow(historyId: string, prefixes: readonly string[], follow: NonNullable<MirrorFields['follow']>): PageQueue {
    return new PageQueue(this.#channel, { ...this.#caller, historyId, prefixes: [...prefixes], follow });
  }

  /** Stops accepting calls, and closes the connection when the calls in flight have their responses. */
  end(): void {
    this.#channel.end();
  }

  destroy(): void {
    this.#channel.destroy(new Error('the node is shutting down'));
  }
}

export class SourceLink {
  readonly #from: MirrorFrom;
  readonly #clock: Clock;
  readonly #clientName: string;
  readonly #storedMembers: () => SourceMembers | undefined;
  readonly #attempts = new Set<(cause: Error) => void>();
  #connection: SourceConnection | null = null;
  #connecting: Promise<SourceConnection> | null = null;
  #failure: { readonly error: CairnError; readonly untilMs: number } | null = null;
  /** The address to try first. The last one used comes last, because a node that is cut off still accepts mirrors. */
  #first = 0;
  #isClosed = false;

  constructor(from: MirrorFrom, clock: Clock, nodeId: string, storedMembers: () => SourceMembers | undefined) {
    this.#storedMembers = storedMembers;
    this.#from = from;
    this.#clock = clock;
    this.#clientName = `mirror ${from.standby || nodeId}`;
  }

  /** The values of `--mirror-prefix` on this node. */
  get prefixes(): readonly string[] {
    return this.#from.prefixes;
  }

  get #members(): Endpoint[] {
    return usableMembers(this.#storedMembers(), this.#from.endpoints);
  }

  /** The connection, if it can be used at once. */
  get ready(): SourceConnection | null {
    return this.#connection?.isUsable === true ? this.#connection : null;
  }

  /** Rejects with `unavailable`, and names the reason for each endpoint. */
  connect(): Promise<SourceConnection> {
    const { ready } = this;
    if (ready !== null) return Promise.resolve(ready);
    if (this.#failure !== null && this.#clock.monotonicMs() < this.#failure.untilMs) {
      return Promise.reject(this.#failure.error);
    }
    return (this.#connecting ??= this.#tryAll().finally(() => (this.#connecting = null)));
  }

  /** Sends a call to every endpoint and member over a separate connection, whether or not it belongs to a source. */
  callEach(fields: MirrorFields, timeoutMs: number): { endpoint: string; answer: Promise<MirrorAnswer> }[] {
    return [...this.#from.endpoints, ...this.#members].map((endpoint) => ({
      endpoint: `${endpoint.host}:${endpoint.port}`,
      answer: this.#open(endpoint, fields, timeoutMs).then(
        ({ connection, answer }) => {
          connection.end();
          return answer;
        },
        (error: unknown) => Promise.reject(new CairnError('unavailable', (error as Error).message)),
      ),
    }));
  }

  close(): void {
    this.#isClosed = true;
    for (const cancel of this.#attempts) cancel(new Error('the node is shutting down'));
    this.#connection?.destroy();
  }

  async #tryAll(): Promise<SourceConnection> {
    const known = [...this.#from.endpoints, ...this.#members];
    const addresses = [...known.slice(this.#first), ...known.slice(0, this.#first)];
    let winner: SourceConnection | null = null;
    let before: Promise<unknown> = Promise.resolve();
    const attempts = addresses.map((address) => {
      const turn = before;
      const attempt = turn.then(async () => {
        if (winner !== null) return winner;
        const { connection } = await this.#open(address, {}, CONNECT_MS, address.learnedIn);
        if (winner === null) this.#first = known.indexOf(address) + 1;
        else connection.end();
        return (winner ??= connection);
      });
      const ended = attempt.catch(() => undefined);
      before = turn.then(() => Promise.race([ended, sleep(this.#clock, HEAD_START_MS)]));
      return attempt;
    });
    try {
      return (this.#connection = await Promise.any(attempts));
    } catch (failures) {
      const error = noConnection((failures as AggregateError).errors as Error[]);
      this.#failure = { error, untilMs: this.#clock.monotonicMs() + OFFLINE_MS };
      throw error;
    }
  }

  /** Resolves when the first call is answered. With `clusterId`, a node of another cluster gets no call. */
  async #open(
    { host, port, learnedIn }: Endpoint,
    first: MirrorFields,
    timeoutMs: number,
    clusterId?: string,
  ): Promise<{ connection: SourceConnection; answer: MirrorAnswer }> {
    const { network, prefixes, standby } = this.#from;
    const clock = this.#clock;
    let connection: SourceConnection | null = null;
    let token = '';
    try {
      token = await this.#from.token();
      if (this.#isClosed) throw new Error('the node is shutting down');
      const silence = { silenceMs: SILENCE_MS, onSilence: () => {}, onUnresponsive: (each: Channel) => each.retire() };
      const names = { host, port, token, clientName: this.#clientName };
      const options = { network, clock, connectTimeoutMs: CONNECT_MS, ...names, ...silence };
      const connecting = connectWithin(learnedIn, options);
      const cancel = (cause: Error): void => (connection === null ? connecting.cancel(cause) : connection.destroy());
      this.#attempts.add(cancel);
      try {
        const channel = await connecting.channel;
        // A source that has users requires a token from a mirror, even while other clients need no token.
        const caller = { prefixes: [...prefixes], standby, ...(channel.server.hasUser !== true && { token }) };
        connection = new SourceConnection(channel, clock, caller);
        if (clusterId !== undefined && connection.clusterId !== clusterId) {
          throw new Error('this former member of the source belongs to another cluster');
        }
        return { connection, answer: await connection.call(first, timeoutMs) };
      } finally {
        this.#attempts.delete(cancel);
      }
    } catch (error) {
      connection?.end();
      throw failureAt(`${host}:${port}`, error as Error, token !== '');
    }
  }
}

function send(channel: Channel, call: Parameters<Channel['send']>[0]): number {
  try {
    return channel.send(call);
  } catch (error) {
    throw new CairnError('too_large', `the request is too large for the source: ${(error as Error).message}`);
  }
}

function lost(message: string, executed: 'no' | 'unknown'): CairnError {
  if (executed === 'no') return new CairnError('unavailable', message);
  return new CairnError('deadline_exceeded', message, { extra: { outcome: 'unknown' } });
}
