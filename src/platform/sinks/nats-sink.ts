import { createHash } from 'node:crypto';
import { shownAddress } from '../../base/sink-address.ts';
import type { Clock } from '../../ports/clock.ts';
import { SINK_TIMEOUT_MS, SinkError, type MessageSink, type NatsSpec } from '../../ports/sink.ts';
import { digest } from './digest.ts';
import type { NatsConnection } from './nats-connection.ts';

type Library = typeof import('./nats-connection.ts');

/**
 * Publishes each batch as one message of JetStream. Any failure ends the connection, so the next
 * attempt begins with a new one, and learns the server's current limits.
 */
export class NatsSink implements MessageSink {
  readonly #spec: NatsSpec;
  readonly #clock: Clock;
  /** Ends the connection, or the attempt to make one. Each connection has its own. */
  #controller = new AbortController();
  #connection: NatsConnection | null = null;
  /** Rejects the attempt under way. */
  #fail: ((found: string) => void) | null = null;
  #isClosed = false;

  constructor(spec: NatsSpec, clock: Clock) {
    this.#spec = spec;
    this.#clock = clock;
  }

  async send(body: Uint8Array): Promise<void> {
    if (this.#isClosed) throw this.#error(STOPPED);
    if (this.#connection?.isClosed === true) this.#disconnect();
    const timer = this.#clock.setTimer(SINK_TIMEOUT_MS, () => {
      this.#fail?.(`NATS did not confirm the batch within ${SINK_TIMEOUT_MS / 1000} s${this.#timeoutAdvice()}`);
    });
    try {
      await new Promise<void>((resolve, reject) => {
        this.#fail = (problem) => reject(this.#error(problem));
        this.#publish(body, this.#controller.signal).then(resolve, reject);
      });
    } catch (error) {
      this.#disconnect();
      throw error;
    } finally {
      timer.cancel();
      this.#fail = null;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#fail?.(STOPPED);
    this.#disconnect();
  }

  /** After `signal` has aborted, this sends nothing and leaves the sink as it is. */
  async #publish(body: Uint8Array, signal: AbortSignal): Promise<void> {
    const { connectNats, natsProblem } = library ?? (await this.#load());
    try {
      const connection = this.#connection ?? (await connectNats(this.#spec, signal));
      signal.throwIfAborted();
      this.#connection = connection;
      const id = await digest(createHash('sha256'), body, 'hex');
      signal.throwIfAborted();
      await connection.publish(id, body);
    } catch (error) {
      throw this.#error(natsProblem(error, this.#spec.subject));
    }
  }

  /** An update may have replaced the files of a running node. A failed import must not crash the node. */
  async #load(): Promise<Library> {
    try {
      return (library = await import('./nats-connection.ts'));
    } catch (error) {
      const { code, name } = error as NodeJS.ErrnoException;
      const advice = 'restart this node if Cairn was updated, or else install it again';
      throw this.#error(`cannot load the NATS client library (${code ?? name}); ${advice}`);
    }
  }

  #timeoutAdvice(): string {
    const { url, subject } = this.#spec;
    if (this.#connection !== null) return `; does a stream have the subject ${subject}, and a leader?`;
    return /^nats:/i.test(url) ? '; if the server has handshake_first, use tls:// in the sink and in --feed-allow' : '';
  }

  #disconnect(): void {
    this.#controller.abort();
    this.#controller = new AbortController();
    this.#connection = null;
  }

  #error(problem: string): SinkError {
    return new SinkError(`${shownAddress(this.#spec.url)}: ${problem}`);
  }
}

const STOPPED = 'the feed was stopped before NATS confirmed the batch';
let library: Library | undefined;
