import type { Prng } from '../../prng.ts';
import { SinkError, type FileSink, type MessageSink, type Sinks } from '../../../src/ports/sink.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { INLINE_COMPRESSOR } from '../../ports/inline-compressor.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { SimMachine } from '../../sim-machine.ts';
import type { Reached } from '../reached.ts';

/**
 * What happens to a request. `late` is handled after the sender has given up, and so after batches
 * that it sends later. `lost-answer` is handled, and the sender gets an error.
 */
export const TROUBLES = ['slow', 'hangs', 'fails', 'busy', 'gone', 'late', 'lost-answer'] as const;
export type Trouble = (typeof TROUBLES)[number] | 'none';

/** The message of the error for 410. */
export const GONE = 'the receiver has answered 410';
const TIMEOUT_MS = 600;
const LATEST_ARRIVAL_MS = 3000;
const USUAL_MS = 4;
const LONGEST_RETRY_AFTER_MS = 500;
const LONGEST_SPELL_MS = 700;
/** The share of the time in which a receiver works. */
const WELL_SHARE = 0.6;
/** The factor by which a node's clock may run faster than simulated time (`clock-drift`). */
const FASTEST_CLOCK = 2;

/** A webhook or a folder. */
export class Receiver {
  /** Called with the body of each request that a webhook handles. */
  onMessage: (body: string) => void = () => {};
  readonly files = new Map<string, Uint8Array>();
  /** When it last answered 410. */
  goneMs = -Infinity;
  trouble: Trouble = 'none';
  spellEndsMs = 0;
}

export interface ReceiversOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
}

/** The systems that the feeds of a run deliver to. Each receiver fails independently from time to time. */
export class Receivers {
  /** The failure that every request gets. If null, failures are random. */
  trouble: Trouble | null = null;
  readonly #options: ReceiversOptions;
  readonly #byAddress = new Map<string, Receiver>();

  constructor(options: ReceiversOptions) {
    this.#options = options;
  }

  at(address: string): Receiver {
    const receiver = this.#byAddress.get(address) ?? new Receiver();
    this.#byAddress.set(address, receiver);
    return receiver;
  }

  /** Returns the `Sinks` port for the processes of a machine. */
  sinksOf(machine: SimMachine): Sinks {
    const connect = (address: string): Connection => {
      const receiver = this.at(address);
      return new Connection(this.#options, machine, receiver, () => this.#troubleOf(receiver));
    };
    return {
      allowed: [],
      compressor: INLINE_COMPRESSOR,
      check: () => Promise.resolve(),
      open: ({ url }) => messageSink(connect(url), this.#options.scheduler),
      openFolder: ({ address }) => fileSink(connect(address), address),
    };
  }

  #troubleOf(receiver: Receiver): Trouble {
    const { scheduler, prng } = this.#options;
    if (this.trouble !== null) return this.trouble;
    if (scheduler.nowMs >= receiver.spellEndsMs) {
      receiver.trouble = prng.chance(WELL_SHARE) ? 'none' : prng.pick([...TROUBLES]);
      receiver.spellEndsMs = scheduler.nowMs + prng.unit() * LONGEST_SPELL_MS;
    }
    return receiver.trouble;
  }
}

/** A connection from one process to one receiver. A sent request arrives even if the process has ended. */
class Connection {
  readonly receiver: Receiver;
  readonly #options: ReceiversOptions;
  readonly #machine: SimMachine;
  readonly #nextTrouble: () => Trouble;
  #abort: () => void = () => {};
  #isClosed = false;

  constructor(options: ReceiversOptions, machine: SimMachine, receiver: Receiver, nextTrouble: () => Trouble) {
    this.#options = options;
    this.#machine = machine;
    this.receiver = receiver;
    this.#nextTrouble = nextTrouble;
  }

  /** Only a webhook can answer 410. */
  request<T>(handle: () => T, mayBeGone = false): Promise<T> {
    const { scheduler, prng, reached } = this.#options;
    const { disk, events, clock } = this.#machine;
    if (disk.isOff) return new Promise(() => {});
    if (this.#isClosed) return Promise.reject(new SinkError('the sink is closed'));
    const drawn = this.#nextTrouble();
    const trouble = drawn === 'gone' && !mayBeGone ? 'fails' : drawn;
    if (trouble !== 'none') reached.count(`receiver ${trouble}`);
    const oneWayMs = (): number => (prng.unit() * (trouble === 'slow' ? TIMEOUT_MS : USUAL_MS)) / 2;
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(TIMEOUT_MS, () => reject(new SinkError('expected an answer, found none in time')));
      this.#abort = () => reject(new SinkError('the sink is closed'));
      if (trouble === 'hangs') return;
      scheduler.schedule(trouble === 'late' ? TIMEOUT_MS + prng.unit() * LATEST_ARRIVAL_MS : oneWayMs(), () => {
        const answer = this.#answer(trouble, handle);
        scheduler.schedule(oneWayMs(), () =>
          events.arrive(() => {
            if (disk.isOff) return;
            timer.cancel();
            if (answer instanceof SinkError) reject(answer);
            else resolve(answer);
          }),
        );
      });
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#abort();
  }

  #answer<T>(trouble: Trouble, handle: () => T): T | SinkError {
    const { scheduler, prng } = this.#options;
    if (trouble === 'fails') return new SinkError('the receiver has answered 500');
    if (trouble === 'busy') {
      return new SinkError('the receiver has answered 429', { retryAfterMs: prng.below(LONGEST_RETRY_AFTER_MS) });
    }
    if (trouble === 'gone') {
      this.receiver.goneMs = scheduler.nowMs;
      return new SinkError(GONE, { isGone: true });
    }
    const result = handle();
    return trouble === 'lost-answer' ? new SinkError('the connection was reset') : result;
  }
}

/** The sink also checks that its caller keeps the contract of the port. */
function messageSink(connection: Connection, scheduler: Scheduler): MessageSink {
  let isSending = false;
  let failed: { readonly body: string; readonly notBeforeMs: number } | null = null;
  const misuseBy = (body: string): string | null => {
    if (isSending) return 'two batches are under way at once';
    if (failed !== null && failed.body !== body) return 'a batch that has failed is followed by another one';
    return failed !== null && scheduler.nowMs < failed.notBeforeMs ? 'a batch came before its Retry-After' : null;
  };
  return {
    async send(bytes) {
      const body = Buffer.from(bytes).toString();
      const misuse = misuseBy(body);
      if (misuse !== null) scheduler.fail(new InvariantViolation('feeds-skip-nothing', misuse));
      [isSending, failed] = [true, null];
      try {
        await connection.request(() => connection.receiver.onMessage(body), true);
      } catch (error) {
        failed = { body, notBeforeMs: scheduler.nowMs + ((error as SinkError).retryAfterMs ?? 0) / FASTEST_CLOCK - 1 };
        throw error;
      } finally {
        isSending = false;
      }
    },
    close: () => connection.close(),
  };
}

function fileSink(connection: Connection, address: string): FileSink {
  const { files } = connection.receiver;
  return {
    address,
    read: (name) => connection.request(() => files.get(name) ?? null),
    write(name, bytes) {
      const copy = Uint8Array.from(bytes);
      return connection.request(() => void files.set(name, copy));
    },
    create: (name, bytes) => connection.request(() => !files.has(name) && files.set(name, bytes).has(name)),
    close: () => connection.close(),
  };
}
