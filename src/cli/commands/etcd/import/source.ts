// The etcd that an import reads. Its table has no method that changes a key or a lease. Calls survive a restart of a
// member and the expiry of a token: each retry connects to the next URL, and logs in again.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Event, KeySpan } from '../../../../encoding/codec/etcd-messages.ts';
import {
  connectGrpc,
  GrpcClient,
  GrpcError,
  type CallOptions,
  type RequestOf,
  type ResponseOf,
} from '../../../../platform/grpc/grpc-client.ts';
import { GRPC_CODES } from '../../../../ports/grpc.ts';
import { CredentialsError, messageOf, NotServingError, UsageError } from '../../../exit-code.ts';
import type { SourceAccess } from './source-options.ts';

const METHODS = {
  Authenticate: ['/etcdserverpb.Auth/Authenticate', 'AuthenticateRequest', 'AuthenticateResponse'],
  Range: ['/etcdserverpb.KV/Range', 'RangeRequest', 'RangeResponse'],
  Watch: ['/etcdserverpb.Watch/Watch', 'WatchRequest', 'WatchResponse'],
  LeaseLeases: ['/etcdserverpb.Lease/LeaseLeases', 'Empty', 'LeaseLeasesResponse'],
  LeaseTimeToLive: ['/etcdserverpb.Lease/LeaseTimeToLive', 'LeaseTimeToLiveRequest', 'LeaseTimeToLiveResponse'],
} as const;

type Methods = typeof METHODS;

interface Connection {
  readonly client: GrpcClient<Methods>;
  readonly options: CallOptions;
}

export interface Changes {
  readonly events: readonly Event[];
  /** All events up to this revision have been delivered. */
  readonly revision: number;
}

/** The source no longer has the events that a watch needs. */
export class CompactedError extends Error {
  override readonly name = 'CompactedError';
}

export const EVERY_KEY: KeySpan = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
const MAX_RESPONSE_BYTES = 32 << 20;
const STREAM_WINDOW_BYTES = 4 << 20;
const MAX_OUTAGE_MS = 60_000;
const RETRY_PAUSE_MS = 500;
const OUTDATED_TOKEN = /invalid auth token|revision (?:of auth store|in header) is old/;
const DENIED = /authentication failed|permission denied|user name is empty/;

export class EtcdSource {
  /** In hexadecimal, as etcd logs it. Empty before the first response. */
  clusterId = '';
  readonly #access: SourceAccess;
  readonly #timeoutMs: number;
  #connection: Promise<Connection> | null = null;
  #urlIndex = 0;
  #isClosed = false;

  constructor(access: SourceAccess, timeoutMs: number) {
    this.#access = access;
    this.#timeoutMs = timeoutMs;
  }

  /** A response that is too large rejects with the CairnError `too_large`. */
  async call<Name extends 'Range' | 'LeaseLeases' | 'LeaseTimeToLive'>(
    name: Name,
    request: RequestOf<Methods[Name]>,
  ): Promise<ResponseOf<Methods[Name]>> {
    return this.#retried(({ client, options }) => client.call(name, request, options));
  }

  /** Returns the current revision, and the number of keys in `span`. */
  async count(span: Partial<KeySpan> = EVERY_KEY): Promise<{ readonly revision: number; readonly keys: number }> {
    const { header, count } = await this.call('Range', { ...span, countOnly: true });
    return { revision: header.revision, keys: count };
  }

  async revision(): Promise<number> {
    return (await this.count({ key: EVERY_KEY.key })).revision;
  }

  /** Yields the events after `revision`. Flow control holds etcd back while the caller handles a batch. */
  async *watch(revision: number, { prevKv = false, timeoutMs = Infinity } = {}): AsyncGenerator<Changes> {
    for (;;) {
      const stream = await this.#retried(async ({ client, options }) => {
        const opened = client.stream('Watch', { ...options, timeoutMs });
        opened.send({ createRequest: { ...EVERY_KEY, startRevision: revision + 1, prevKv, fragment: true } });
        const { canceled, cancelReason } = await opened.next();
        // etcd 3.4 reports an expired token here as a missing permission.
        if (canceled) throw new GrpcError(GRPC_CODES.unavailable, cancelReason);
        return opened;
      });
      try {
        for (;;) {
          const responses = await stream.nextBatch();
          for (const { compactRevision, canceled, cancelReason } of responses) {
            if (compactRevision > 0)
              throw new CompactedError(
                `etcd has compacted the revision ${revision + 1}, and can no longer send the changes since then`,
              );
            if (canceled) throw new GrpcError(GRPC_CODES.unavailable, cancelReason);
          }
          const complete = responses.findLast(({ events, fragment }) => events.length > 0 && !fragment);
          revision = complete?.events.at(-1)!.kv.modRevision ?? revision;
          yield { events: responses.flatMap(({ events }) => events), revision };
        }
      } catch (error) {
        if (this.#isClosed || !isTransient(error) || error.code === GRPC_CODES.deadlineExceeded) {
          throw this.#explained(error);
        }
      } finally {
        stream.close();
        // A paused stream is released only after its remaining bytes have been read.
        stream.resume();
      }
      await sleep(RETRY_PAUSE_MS);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#disconnect();
  }

  get #url(): string {
    const { urls } = this.#access;
    return urls[this.#urlIndex % urls.length]!;
  }

  /** Until etcd has responded once, each URL gets only one attempt, so that a wrong option fails quickly. */
  async #retried<T>(attempt: (connection: Connection) => Promise<T>): Promise<T> {
    let deadlineMs: number | undefined;
    for (let attempts = 1; !this.#isClosed; attempts++) {
      const connection = (this.#connection ??= this.#connect());
      try {
        return await attempt(await connection);
      } catch (error) {
        // The outage counts from the first failure, because one attempt may take longer than MAX_OUTAGE_MS.
        deadlineMs ??= performance.now() + MAX_OUTAGE_MS;
        const mayRetry = this.clusterId === '' ? attempts < this.#access.urls.length : performance.now() < deadlineMs;
        if (!mayRetry || !isTransient(error)) throw this.#explained(error);
        if (this.#connection === connection) this.#disconnect();
        if (attempts > 1) await sleep(RETRY_PAUSE_MS);
      }
    }
    throw new NotServingError('the connection to etcd is closed');
  }

  async #connect(): Promise<Connection> {
    const [tls, login] = [this.#access.tls(), this.#access.login()];
    const settings = { initialWindowSize: STREAM_WINDOW_BYTES };
    const session = await connectGrpc(this.#url, { ...tls, settings }, this.#timeoutMs).catch((error: unknown) => {
      throw new GrpcError(GRPC_CODES.unavailable, messageOf(error));
    });
    const client = new GrpcClient(METHODS, session);
    try {
      // With this header, a member that is cut off from its cluster ends the watch instead of staying silent.
      const headers: Record<string, string> = { hasleader: 'true' };
      const options = { headers, timeoutMs: this.#timeoutMs, maxResponseBytes: MAX_RESPONSE_BYTES };
      if (login !== null) headers['token'] = (await client.call('Authenticate', login, options)).token;
      const { header } = await client.call('Range', { key: EVERY_KEY.key, countOnly: true }, options);
      const found = header.clusterId!.toString(16);
      this.clusterId ||= found;
      if (found === this.clusterId) return { client, options };
      throw new UsageError(
        `${this.#url} now belongs to another etcd cluster: expected ${this.clusterId}, found ${found}`,
      );
    } catch (error) {
      client.close();
      throw error;
    }
  }

  #disconnect(): void {
    void this.#connection?.then(({ client }) => client.close()).catch(() => undefined);
    this.#connection = null;
    this.#urlIndex++;
  }

  #explained(error: unknown): unknown {
    if (!(error instanceof GrpcError)) return error;
    const text = `etcd at ${this.#url}: ${error.message.trim()}`;
    if (DENIED.test(error.message)) {
      return new CredentialsError(
        `${text}; pass --from-user with the right password, or --from-cert, for a user who may read all keys`,
      );
    }
    if (!isTransient(error)) return new Error(text);
    const firstAdvice = '--from takes a client URL of etcd. TLS needs https, --from-ca, and often --from-cert';
    return new NotServingError(`${text}\n${this.clusterId === '' ? firstAdvice : 'Run the same command again'}.`);
  }
}

function isTransient(error: unknown): error is GrpcError {
  if (!(error instanceof GrpcError)) return false;
  const { unavailable, deadlineExceeded, resourceExhausted } = GRPC_CODES;
  const codes: readonly number[] = [unavailable, deadlineExceeded, resourceExhausted];
  return codes.includes(error.code) || OUTDATED_TOKEN.test(error.message);
}
