/**
 * A user's program on a machine in one zone. It has the product's client with default options and
 * all nodes as endpoints, which are its arguments. Its parent calls the methods of `Program`.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { request, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import { connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { CairnClient, ClientError } from '../../../src/client/index.ts';
import { keyOfEachPartition } from '../../integration/partition-keys.ts';
import { sleep } from '../system.ts';

const ECHO_PORT = 7007;
const STEADY_PAUSE_MS = 20;
/** For calls outside of a loss. A busy machine must not make them fail. */
const SLOWEST_CALL_MS = 60_000;
const TRANSACTION_PARTITIONS = 4;
const KEY_PREFIX = 'timed/';
const KEYS = keyOfEachPartition(KEY_PREFIX);

/** `echo` is the bare round trip of the link. */
type Kind = 'echo' | 'PUT' | 'GET' | 'transaction' | 'scan' | 'HTTP PUT' | 'PUT with Idempotency-Key';

/** Milliseconds, one for each call. */
export type Timings = Record<Kind, number[]>;

export interface TimingPlan {
  /** The client ports of the nodes in this zone, and the HTTP port of one of them. */
  readonly endpoints: string[];
  readonly httpOrigin: string;
  /** The address of the program in the nearest other zone. */
  readonly echoHost: string;
  readonly rounds: number;
}

export interface Order {
  readonly id: number;
  readonly method: keyof Program;
  readonly parameters: readonly unknown[];
}

export interface Reply {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: string;
}

export class Program {
  readonly #client = new CairnClient({ endpoints: process.argv.slice(2) });
  readonly #acknowledged: string[] = [];

  /**
   * Writes one new key after the other, as long as the process runs. Resolves when the client is
   * connected.
   */
  async beginWriting(prefix: string): Promise<void> {
    await this.#client.put(prefix, 0, { deadlineMs: SLOWEST_CALL_MS });
    void (async () => {
      for (let number = 0; ; number++) {
        if (await this.#put(`${prefix}${number}`)) this.#acknowledged.push(`${prefix}${number}`);
        await sleep(STEADY_PAUSE_MS);
      }
    })();
  }

  acknowledged(): string[] {
    return this.#acknowledged;
  }

  /** Resolves when each partition has acknowledged a write. */
  async writeAll(prefix: string): Promise<void> {
    await Promise.all(
      keyOfEachPartition(prefix).map(async (key) => {
        while (!(await this.#put(key))) await sleep(STEADY_PAUSE_MS);
      }),
    );
  }

  /**
   * Times calls through the nodes of this zone. The kinds take turns with an echo, so that all
   * meet the same link and the same machine.
   */
  async time({ endpoints, httpOrigin, echoHost, rounds }: TimingPlan): Promise<Timings> {
    const client = new CairnClient({ endpoints, deadlineMs: SLOWEST_CALL_MS });
    const echo = connect({ host: echoHost, port: ECHO_PORT, noDelay: true });
    await once(echo, 'connect');
    await Promise.all(KEYS.map((key) => client.put(key, 0)));
    const timings = {} as Timings;
    const timed = async (kind: Kind, call: () => Promise<unknown>): Promise<void> => {
      const startedMs = performance.now();
      await call();
      (timings[kind] ??= []).push(performance.now() - startedMs);
    };
    let next = 0;
    const nextKey = (): string => KEYS[next++ % KEYS.length]!;
    for (let round = 0; round < rounds; round++) {
      const success = Array.from({ length: TRANSACTION_PARTITIONS }, () => ({ put: nextKey(), value: round }));
      await timed('PUT', () => client.put(nextKey(), round));
      await timed('GET', () => client.get(nextKey()));
      await timed('transaction', () => client.txn({ success }));
      await timed('scan', () => scanAll(client));
      await timed('HTTP PUT', () => putByHttp(httpOrigin, nextKey(), {}));
      await timed('PUT with Idempotency-Key', () =>
        putByHttp(httpOrigin, nextKey(), { 'idempotency-key': randomUUID() }),
      );
      await timed('echo', () => {
        echo.write('.');
        return once(echo, 'data');
      });
    }
    echo.destroy();
    await client.close();
    return timings;
  }

  /** Whether the write was acknowledged. */
  async #put(key: string): Promise<boolean> {
    try {
      await this.#client.put(key, 0);
      return true;
    } catch (error) {
      if (error instanceof ClientError) return false;
      throw error;
    }
  }
}

/** Reads a key from each partition with one range. */
async function scanAll(client: CairnClient): Promise<void> {
  const keys: string[] = [];
  for await (const { key } of client.range({ prefix: KEY_PREFIX })) keys.push(key);
  if (keys.length !== KEYS.length) throw new Error(`expected ${KEYS.length} keys in a scan, found ${keys.length}`);
}

/** Repeats the request while the cluster is too busy, as the TypeScript client does. */
async function putByHttp(origin: string, key: string, headers: OutgoingHttpHeaders): Promise<void> {
  const options = { method: 'PUT', headers: { 'content-type': 'application/json', ...headers } };
  for (const endMs = performance.now() + SLOWEST_CALL_MS; ; await sleep(STEADY_PAUSE_MS)) {
    const sent = request(`${origin}/api/v1/kv/${encodeURIComponent(key)}`, options).end('{"value":0}');
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const [status, body] = [response.statusCode!, await text(response)];
    if (status < 300) return;
    if (status < 503 || performance.now() > endMs)
      throw new Error(`expected a PUT to succeed, found ${status} ${body}`);
  }
}

async function answer({ id, method, parameters }: Order): Promise<Reply> {
  try {
    return { id, result: await Reflect.apply(program[method], program, parameters) };
  } catch (error) {
    return { id, error: String((error as Error).stack) };
  }
}

const program = new Program();
createServer({ noDelay: true }, (socket) => socket.on('error', () => undefined).pipe(socket)).listen(ECHO_PORT);
process.on('message', (order: Order) => void answer(order).then((reply) => process.send!(reply)));
process.on('disconnect', () => process.exit());
