// Drives bench/load/replay.c, the load generator that Cairn, etcd and MongoDB have in common.
// The client libraries of these stores differ widely in CPU cost, and they would share the cores with
// the servers. So this process encodes the requests, and the generator only sends their bytes.
import { compiled } from './c-program.ts';
import { runTool } from './child.ts';

export interface Target {
  readonly protocol: 'http' | 'grpc' | 'mongodb';
  readonly port: number;
  /** The CPU time of the server so far. */
  cpuMs(): number;
}

export interface Request {
  readonly bytes: Buffer;
  /** A shorter response fails the run. This catches a read that finds nothing. */
  readonly minResponseBytes: number;
}

interface Printed {
  readonly requests: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly retries: number;
  /** The CPU time of the generator, divided by the duration. */
  readonly generatorCores: number;
}

export interface Replayed extends Printed {
  /** The CPU time of the server for one request. */
  readonly serverUs: number;
}

const FIRST_GUESS_PER_SECOND = 500;
/** A round gets this many times the requests that the best rate so far would use. */
const RESERVE = 2;
const CHUNK_BYTES = 1 << 16;

/** Sends each request once, encoding further requests meanwhile. */
export function replayAll(target: Target, requests: Iterable<Request>, connections: number): Promise<Replayed> {
  return replay(target, requests, [connections, 1, 0]);
}

/** Open loop: a response time counts from when the request was due, even if no connection was free then. */
export function replayAtRate(
  target: Target,
  next: () => Request,
  connections: number,
  seconds: number,
  perSecond: number,
): Promise<Replayed> {
  // The first request of each connection is not measured.
  const requests = Array.from({ length: connections + Math.ceil(seconds * perSecond) }, next);
  return replay(target, requests, [connections, 1, seconds, perSecond]);
}

/**
 * An endless sequence of requests, measured in rounds. Each round continues where the last round has
 * ended, because a repeated sequence would be served from the server's cache.
 */
export class RequestSequence {
  readonly #target: Target;
  readonly #next: () => Request;
  readonly #connections: number;
  readonly #streams: number;
  #unsent: Request[] = [];
  #bestPerSecond = FIRST_GUESS_PER_SECOND;

  /** `streams` is the number of requests in flight on each gRPC connection. */
  constructor(target: Target, next: () => Request, connections: number, streams = 1) {
    this.#target = target;
    this.#next = next;
    this.#connections = connections;
    this.#streams = streams;
  }

  /** An attempt that runs out of prepared requests is discarded. `prepare` runs before each attempt. */
  async round(seconds: number, prepare?: () => Promise<void>): Promise<Replayed> {
    for (;;) {
      const count = RESERVE * (this.#bestPerSecond * seconds + this.#connections * this.#streams);
      while (this.#unsent.length < count) this.#unsent.push(this.#next());
      await prepare?.();
      const result = await replay(this.#target, this.#unsent, [this.#connections, this.#streams, seconds]);
      this.#unsent = this.#unsent.slice(result.requests);
      this.#bestPerSecond = Math.max(this.#bestPerSecond, result.perSecond);
      if (this.#unsent.length > 0) return result;
    }
  }
}

async function replay(
  target: Target,
  requests: Iterable<Request>,
  load: readonly [connections: number, streams: number, seconds: number, perSecond?: number],
): Promise<Replayed> {
  const args = [target.protocol, target.port, ...load].map(String);
  const program = compiled('replay');
  const before = target.cpuMs();
  const printed = JSON.parse(await runTool(program, args, {}, chunksOf(requests))) as Printed;
  return { ...printed, serverUs: ((target.cpuMs() - before) * 1000) / printed.requests };
}

function* chunksOf(requests: Iterable<Request>): Generator<Buffer> {
  let parts: Buffer[] = [];
  let length = 0;
  for (const { bytes, minResponseBytes } of requests) {
    const head = Buffer.allocUnsafe(8);
    head.writeUInt32LE(bytes.length, 0);
    head.writeUInt32LE(minResponseBytes, 4);
    parts.push(head, bytes);
    length += bytes.length;
    if (length < CHUNK_BYTES) continue;
    yield Buffer.concat(parts);
    [parts, length] = [[], 0];
  }
  if (length > 0) yield Buffer.concat(parts);
}
