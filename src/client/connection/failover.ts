// A node that is frozen or cut off from its peers cannot serve, but keeps its connections open. Calls stall there as they
// do at a busy node, or while the whole cluster has no leader, and then waiting is the best that they can do.
//
// The cluster map tells these cases apart. When calls stall, the client asks their node for its map. Unless that node
// knows all leaders, the client asks a second node, the *witness*. It leaves the first node only if the witness knows
// all leaders, and the first node does not, or the witness cannot reach the first node either. Only those calls move
// that lose nothing by moving, so a wrong verdict costs only time.

import { encodeRequestFrame, type ResponseFields } from '../../encoding/codec/client-protocol.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { Channel, ServerHello } from './channel.ts';
import { isPeerOf } from './known-cluster.ts';
import type { EndpointPool, Opened } from './pool.ts';

export type MapAnswer = NonNullable<ResponseFields['clusterMap']>;

/** The pause between two requests to a witness is a tenth of the stall so far, within these bounds. */
const POLL_MS = { shortest: 50, longest: 1000 };
/** After this many requests without a leader, the client looks for another witness. */
const POLLS_PER_WITNESS = 16;
/** An unused witness stays connected for this time, so that an overload causes no storm of connections. */
const SPARE_IDLE_MS = 30_000;
/** The pause after a search that has found no witness doubles within these bounds, since an outage may last long. */
const SEARCH_PAUSE_MS = { shortest: 100, longest: 30_000 };
/** A node that wakes from a stall lacks a leader for a moment. It gets this long to execute its unrepeated writes. */
const WAKE_MS = 2000;
export const NOT_NEEDED = new Error('the connection is no longer needed');

/** The connections that a client with routing has beside its pool. */
interface Routes {
  channelTo(node: ServerHello): Channel | null;
  leave(node: ServerHello, map: MapAnswer): void;
}

export class Failover {
  readonly #pool: EndpointPool;
  readonly #clock: Clock;
  readonly #routes: Routes | null;
  /** The channels that are being examined. */
  readonly #examined = new WeakSet<Channel>();
  /** For each channel, the leaders that its node knew at the last stall. */
  readonly #leaders = new WeakMap<Channel, MapAnswer['leaders']>();
  /** A connection that only serves as a witness. */
  #spare: Opened | null = null;
  #spareExpiry: Timer | null = null;
  #isConnecting = false;
  #searchPauseMs = 0;
  #nextSearchMs = 0;

  constructor(pool: EndpointPool, clock: Clock, routes: Routes | null) {
    this.#pool = pool;
    this.#clock = clock;
    this.#routes = routes;
  }

  examine(channel: Channel): void {
    const hasAlternative = channel.server.hasPeers === true || !this.#pool.addresses.isOnly;
    if (!hasAlternative || this.#examined.has(channel)) return;
    this.#examined.add(channel);
    void this.#untilVerdict(channel);
  }

  close(): void {
    this.#closeSpare();
  }

  #closeSpare(): void {
    this.#spareExpiry?.cancel();
    this.#spare?.channel.destroy(NOT_NEEDED);
  }

  #keepSpare(): void {
    this.#spareExpiry?.cancel();
    this.#spareExpiry = this.#clock.setTimer(SPARE_IDLE_MS, () => this.#closeSpare());
  }

  async #untilVerdict(suspect: Channel): Promise<void> {
    const beganMs = this.#clock.monotonicMs();
    const own = new MapRequest();
    let other = new MapRequest();
    let hasLackedLeader = false;
    let stayUntilMs = 0;
    for (let polls = 1; suspect.isAwaited && !this.#pool.isClosed; polls++) {
      const { receivedBytes } = suspect;
      own.send(suspect);
      const pauseMs = Math.max(POLL_MS.shortest, (this.#clock.monotonicMs() - beganMs) / 10);
      await this.#pool.sleep(Math.min(POLL_MS.longest, pauseMs));
      if (own.map !== null && knowsAllLeaders(own.map)) {
        this.#searchPauseMs = this.#nextSearchMs = 0;
        this.#repeatForwarded(suspect, own.map, hasLackedLeader);
        break;
      }
      hasLackedLeader ||= own.map !== null;
      const nowMs = this.#clock.monotonicMs();
      // A busy or distant node answers the request later.
      const isOverdue = nowMs - beganMs > suspect.roundTripMs;
      if (own.map === null && (suspect.receivedBytes > receivedBytes || !isOverdue)) continue;
      if (own.map === null && this.#hasUnrepeatedWrite(suspect.server)) stayUntilMs = nowMs + WAKE_MS;
      if (nowMs < stayUntilMs) continue;
      const witness = this.#witnessFor(suspect);
      if (witness === null) continue;
      if (other.channel !== witness) other = new MapRequest();
      if (other.map !== null && isBetter(other.map, suspect, own)) {
        this.#leave(suspect, witness, other.map);
        break;
      }
      other.send(witness);
      if (polls % POLLS_PER_WITNESS === 0 && (other.map === null || !knowsAllLeaders(other.map)))
        this.#connect(suspect);
    }
    this.#examined.delete(suspect);
  }

  /**
   * Such a write would stay in the socket of a stalled node, and later overwrite the new writes that have moved. So the
   * client leaves that node only after its silence (silence-watch.ts).
   */
  #hasUnrepeatedWrite(node: ServerHello): boolean {
    return [this.#pool.current, this.#routes?.channelTo(node)].some(
      (each) => each?.usable === true && each.server.nodeId === node.nodeId && each.hasUnrepeatedWrite,
    );
  }

  /** The pool's own connection is the first choice, because it costs nothing. */
  #witnessFor(suspect: Channel): Channel | null {
    const witness = [this.#spare?.channel, this.#pool.ready].find(
      (each) => each?.usable === true && isPeerOf(suspect.server, each.server),
    );
    if (!witness) this.#connect(suspect);
    else if (witness === this.#spare?.channel) this.#keepSpare();
    return witness ?? null;
  }

  #connect(suspect: Channel): void {
    if (this.#isConnecting || this.#clock.monotonicMs() < this.#nextSearchMs || this.#pool.isClosed) return;
    // An outage repeats its search soon after each pause, so a later search belongs to a new failure.
    if (this.#clock.monotonicMs() - this.#nextSearchMs > 3 * POLL_MS.longest) this.#searchPauseMs = 0;
    this.#isConnecting = true;
    void this.#pool.connectElsewhere(suspect.server).then((opened) => {
      this.#isConnecting = false;
      const { shortest, longest } = SEARCH_PAUSE_MS;
      this.#searchPauseMs = opened !== null ? 0 : Math.min(longest, Math.max(shortest, 2 * this.#searchPauseMs));
      this.#nextSearchMs = this.#clock.monotonicMs() + this.#searchPauseMs;
      if (opened === null) return;
      this.#closeSpare();
      this.#spare = opened;
      if (this.#pool.isClosed) this.#closeSpare();
      else this.#keepSpare();
    });
  }

  #leave(suspect: Channel, witness: Channel, map: MapAnswer): void {
    const { current } = this.#pool;
    const leavesPool =
      this.#spare?.channel === witness && (current?.usable !== true || current.server.nodeId === suspect.server.nodeId);
    if (leavesPool) {
      this.#pool.adopt(this.#spare!);
      this.#spare = null;
    }
    this.#routes?.leave(suspect.server, map);
    const cause = new Error(`${suspect.endpoint} has no contact with the leaders of its cluster`);
    for (const channel of new Set([suspect, (leavesPool && current) || suspect])) channel.evacuate(cause);
  }

  /**
   * The node may have forwarded calls to a leader that has failed since. It would report their outcome as unknown only
   * after seconds, so the client repeats them, once for each failure.
   */
  #repeatForwarded(channel: Channel, { leaders, unreachable }: MapAnswer, hasLackedLeader: boolean): void {
    const earlier = this.#leaders.get(channel);
    this.#leaders.set(channel, leaders);
    const hasLostLeader = unreachable?.some((position) => hasLackedLeader || earlier?.includes(position) === true);
    if (hasLostLeader === true) channel.repeatCalls(new Error(`${channel.endpoint} has lost a leader`));
  }
}

/** Asks one node for its map again and again, with one request at a time. */
class MapRequest {
  channel: Channel | null = null;
  /** The latest response. */
  map: MapAnswer | null = null;
  #isPending = false;

  send(channel: Channel): void {
    if (this.#isPending) return;
    this.#isPending = true;
    this.channel = channel;
    askForMap(channel, (map) => {
      this.#isPending = false;
      this.map = map;
    });
  }
}

export function askForMap(channel: Channel, done: (map: MapAnswer | null) => void): void {
  channel.probe(
    (id) => encodeRequestFrame({ id, clusterMap: {} }),
    (response) => done(response?.clusterMap ?? null),
  );
}

/** `map` is that of the witness. */
function isBetter(map: MapAnswer, { server }: Channel, own: MapRequest): boolean {
  const position = 1 + (map.nodes ?? []).findIndex(({ nodeId }) => nodeId === server.nodeId);
  if (!knowsAllLeaders(map) || map.leaders?.includes(position) === true) return false;
  return own.map !== null || map.unreachable?.includes(position) === true;
}

export function knowsAllLeaders({ leaders, unreachable }: MapAnswer): boolean {
  return (leaders ?? []).every((leader) => leader > 0 && unreachable?.includes(leader) !== true);
}
