import { Prng } from '../../sim/prng.ts';
import { uniform } from '../../sim/ports/delay.ts';
import { Scheduler } from '../../sim/ports/scheduler.ts';
import { SimClock } from '../../sim/ports/sim-clock.ts';
import { SimNetwork } from '../../sim/ports/sim-network.ts';
import { SimRandom } from '../../sim/ports/sim-random.ts';
import { CairnError, type ErrorCode, type ErrorExtra } from '../../src/base/errors.ts';
import { BinaryClient } from '../../src/client/client.ts';
import type { ClientOptions } from '../../src/client/options.ts';
import {
  decodeRequest,
  DEFAULT_MAX_FRAME_BYTES,
  encodeResponseFrame,
  errorToWire,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type Request,
  type ResponseFields,
} from '../../src/encoding/codec/client-protocol.ts';
import { FrameSplitter } from '../../src/encoding/codec/frame.ts';
import type { Connection } from '../../src/ports/network.ts';

const PORT = 9090;
const NODES = ['n1', 'n2', 'n3'];
const REVISION = 7;
/** One response that suits a query, an aggregate, a step of a filtered write, and a call of the catalog. */
const JSON_RESPONSE = {
  items: [{ key: 'a', value: 1, revision: REVISION }],
  groups: [],
  revision: REVISION,
  epoch: 1,
  state: 'ready',
  matched: 0,
  changed: 0,
  skipped: 0,
  failed: 0,
  failures: [],
};

/** A client, and three nodes that give a plausible response to every request, on simulated time. */
export class ScriptedCluster {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly clock = new SimClock(this.scheduler);
  readonly client: BinaryClient;
  /** The requests of calls, without those that only maintain connections and streams. */
  readonly requests: Request[] = [];
  /** These nodes keep their connections open, and read nothing. */
  readonly hanging = new Set<string>();
  /** What the hanging nodes have not read. */
  readonly #unread: (() => void)[] = [];
  /** These nodes answer no call, but still answer pings and requests for the map. */
  readonly holding = new Set<string>();
  /** What a node reports differently in its map. */
  readonly maps = new Map<string, NonNullable<ResponseFields['clusterMap']>>();
  /** The open connections, with the node of each. */
  readonly connections = new Map<Connection, string>();
  /** The release that a node reports. */
  readonly releases = new Map<string, string>();
  versionMinor = PROTOCOL_MINOR;
  helloCount = 0;
  /** The node that has received the last of `requests`. */
  lastNode = '';
  /** The leader of each partition, as a position from 1. */
  leaders = [1];
  /** Replaces the response to a request of a call, unless it returns undefined. */
  respond: (request: Request, node: string) => ResponseFields | undefined = () => undefined;

  constructor(options: Partial<ClientOptions> = {}) {
    const link = { latency: uniform(1, 2) };
    const network = new SimNetwork({ scheduler: this.scheduler, prng: new Prng(2), link, connectTimeoutMs: 5000 });
    for (const node of NODES) void network.host(node).listen(node, PORT, (each) => this.#serve(node, each));
    this.client = new BinaryClient(
      { endpoints: NODES.map((node) => `${node}:${PORT}`), ...options },
      { network: network.host('client'), clock: this.clock, random: new SimRandom(3) },
    );
  }

  /** Lets the client learn the map, and connect to the leaders. */
  async warmUp(): Promise<void> {
    for (let round = 0; round < 3; round++) {
      await this.scheduler.run(Promise.all(Array.from('abcdefgh', (key) => this.client.put(key, 1))));
      await this.scheduler.runFor(50);
    }
    this.requests.length = 0;
  }

  /** Sends a further response on the oldest connection of the node. */
  send(node: string, response: ResponseFields): void {
    const [connection] = [...this.connections].find(([, nodeId]) => nodeId === node)!;
    connection.write(encodeResponseFrame(response));
  }

  /** Lets the hanging nodes read what they have been sent. */
  wake(): void {
    this.hanging.clear();
    for (const read of this.#unread.splice(0)) read();
  }

  disconnect(node: string): void {
    for (const [connection, nodeId] of this.connections) if (nodeId === node) connection.destroy();
  }

  #serve(nodeId: string, connection: Connection): void {
    this.connections.set(connection, nodeId);
    connection.onClose = () => this.connections.delete(connection);
    const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    connection.onData = (chunk) => {
      if (this.hanging.has(nodeId)) {
        const copy = chunk.slice();
        return void this.#unread.push(() => connection.onData(copy));
      }
      for (frames.push(chunk.slice()); frames.next();) {
        const request = decodeRequest(frames.bytes, frames.start, frames.end);
        if (request.rangeMore || request.rangeStop) continue;
        const response = this.#response(nodeId, request);
        if (this.holding.has(nodeId) && this.requests.at(-1) === request) continue;
        connection.write(encodeResponseFrame({ id: request.id, ...response }));
      }
    };
  }

  #response(nodeId: string, request: Request): ResponseFields {
    if (request.ping) return { ping: {} };
    if (request.hello) {
      this.helloCount++;
      const version = { versionMajor: PROTOCOL_MAJOR, versionMinor: this.versionMinor };
      const serverVersion = this.releases.get(nodeId) ?? null;
      return { hello: { magic: PROTOCOL_MAGIC, ...version, serverVersion, nodeId, hasUser: true, maxInFlight: 1024 } };
    }
    if (request.clusterMap) {
      return {
        clusterMap: {
          nodes: NODES.map((host) => ({ nodeId: host, host, port: PORT })),
          leaders: this.leaders,
          ...this.maps.get(nodeId),
        },
      };
    }
    this.requests.push(request);
    this.lastNode = nodeId;
    return this.respond(request, nodeId) ?? usualResponse(request);
  }
}

export function errorResponse(code: ErrorCode, extra: ErrorExtra = {}): ResponseFields {
  return { error: errorToWire(new CairnError(code, code, { extra })) };
}

export function jsonResponse(members: object): ResponseFields {
  return { query: { json: Buffer.from(JSON.stringify({ ...JSON_RESPONSE, ...members })) } };
}

function usualResponse(request: Request): ResponseFields {
  const { put, patch, batch, multiGet, txn, deleteUnchanged } = request;
  const revision = REVISION;
  const found = { revision, value: Buffer.from('1') };
  const item = { key: Buffer.from('a'), ...found };
  if (put || patch) return { put: { revision } };
  if (request.get) return { get: found };
  if (request.delete) return { delete: { revision, deleted: true } };
  if (batch) return { batch: { results: batch.operations!.map(() => ({ revision })) } };
  if (multiGet) return { multiGet: { revision, versions: multiGet.keys!.map(() => found) } };
  if (txn) return { txn: { succeeded: true, revision, results: txn.success!.map(() => ({ revision, found })) } };
  // The queue of every lock is empty.
  if (request.range) return { rangePage: { revision, done: true, items: request.range.limit === 1 ? [] : [item] } };
  if (request.watch) return { watch: { revision: revision + 1, events: [{ ...item, revision: revision + 1 }] } };
  if (request.versions) return { versions: { versions: [found], done: true } };
  if (request.rights) return { rights: { write: [{}] } };
  if (deleteUnchanged) return { deleteUnchanged: { revision, deleted: deleteUnchanged.keys!.length } };
  if (request.updateOne) return { updateOne: { revision, key: item.key, found } };
  return jsonResponse({});
}
