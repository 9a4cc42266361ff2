import { EVENT_TYPE, type WatchResponse } from '../../../src/encoding/codec/etcd-messages.ts';
import type { Receipt } from '../../checkers/etcd/calls.ts';
import type { WatchMessage, WatchShape } from '../../checkers/etcd/watches.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { EtcdWorld } from './etcd-world.ts';
import { eventOf, wireSpan } from './messages.ts';
import type { Requests } from './requests.ts';
import { WatchConnection } from './watch-connection.ts';

const LONGEST_STALLS_MS = [0, 0, 20, 700];
const LONGEST_TURN_MS = 200;
const MAX_TURNS = 25;
/** The response to a progress request has this id, and applies to all watches of its stream. */
const ALL_WATCHES = -1;

/** What the client follows across streams. */
interface Subscription {
  readonly shape: WatchShape;
  /** The start revision for the next stream. With 0, the watch starts at the current revision. */
  next: number;
}

interface OpenWatch {
  readonly subscription: Subscription;
  /** Null until the node has confirmed the creation. */
  messages: (WatchMessage & Receipt)[] | null;
}

/** A client with several watches on one stream. It resumes them on another node, as etcd's own client does. */
export class WatchClient {
  readonly #world: EtcdWorld;
  readonly #subscriptions: readonly Subscription[];
  /** The watches of the current stream, by id. */
  readonly #open = new Map<number, OpenWatch>();
  #lastId = 0;
  #goal = Infinity;

  constructor(world: EtcdWorld, requests: Requests) {
    const { prng } = world;
    this.#world = world;
    this.#subscriptions = Array.from({ length: prng.between(1, 3) }, () => {
      const without = prng.chance(0.2) ? prng.pick(['put', 'delete'] as const) : null;
      return { shape: { ...requests.span(), withPrevious: prng.chance(0.6), without }, next: 0 };
    });
  }

  get shapes(): WatchShape[] {
    return this.#subscriptions.map(({ shape }) => shape);
  }

  get isFinished(): boolean {
    return this.#subscriptions.every(({ next }) => next > this.#goal);
  }

  /** The client reads at full speed from now on, and stops when all its watches have reached the revision. */
  finishAt(revision: number): void {
    this.#goal = revision;
  }

  async run(): Promise<void> {
    const world = this.#world;
    while (!this.isFinished) {
      const { name, running } = world.anyHost();
      if (running !== null) {
        const connection = new WatchConnection(world, running, (response) => this.#receive(response, name));
        await this.#use(connection, () => connection.isOpen && !running.hasEnded);
        connection.end();
        this.#open.clear();
      }
      await world.pause(LONGEST_TURN_MS);
    }
  }

  async #use(connection: WatchConnection, isConnected: () => boolean): Promise<void> {
    const { prng } = this.#world;
    connection.longestStallMs = prng.pick(LONGEST_STALLS_MS);
    for (let turns = prng.between(1, MAX_TURNS); turns > 0 && isConnected() && !this.isFinished; turns--) {
      const isFinishing = this.#goal < Infinity;
      if (isFinishing) connection.longestStallMs = 0;
      const watched = new Set(Array.from(this.#open.values(), ({ subscription }) => subscription));
      for (const each of this.#subscriptions) if (!watched.has(each)) this.#create(connection, each);
      if (isFinishing || prng.chance(0.5)) connection.request({ progressRequest: {} });
      else if (prng.chance(0.1)) connection.request({ cancelRequest: { watchId: prng.pick([...this.#open.keys()]) } });
      await this.#world.pause(LONGEST_TURN_MS);
    }
  }

  #create(connection: WatchConnection, subscription: Subscription): void {
    const world = this.#world;
    // The revision after the newest one is in the future for a lagging node.
    if (this.#goal === Infinity && world.prng.chance(0.2)) {
      subscription.next = world.prng.pick([0, world.recentRevision(), world.newestRevision + 1]);
    }
    const { shape, next: startRevision } = subscription;
    const watchId = ++this.#lastId;
    const filters = shape.without === null ? [] : [EVENT_TYPE[shape.without]];
    const options = { filters, prevKv: shape.withPrevious, progressNotify: true };
    this.#open.set(watchId, { subscription, messages: null });
    connection.request({ createRequest: { ...wireSpan(shape), ...options, watchId, startRevision } });
  }

  #receive(response: WatchResponse, node: string): void {
    const { watchId, created, canceled, compactRevision, events, header } = response;
    const watch = this.#open.get(watchId);
    const progress = { kind: 'progress', revision: header?.revision } as const;
    if (created && canceled) {
      // Creations are confirmed or rejected in the order of their requests.
      this.#open.delete([...this.#open].find(([, { messages }]) => messages === null)![0]);
    } else if (watchId === ALL_WATCHES) {
      for (const each of this.#open.values()) if (each.messages !== null) this.#record(each, progress);
    } else if (watch === undefined || created !== (watch.messages === null)) {
      const problem = `${node} sent a response for watch ${watchId} before its creation or after its end`;
      this.#world.scheduler.fail(new InvariantViolation('etcd-watches-skip-nothing', problem));
    } else if (created) {
      const start = (watch.subscription.next ||= header.revision + 1);
      this.#world.watches.push({ ...watch.subscription.shape, node, start, messages: (watch.messages = []) });
    } else if (canceled) {
      if (compactRevision > 0) this.#record(watch, { kind: 'compacted', revision: compactRevision });
      this.#open.delete(watchId);
    } else this.#record(watch, events.length === 0 ? progress : { kind: 'events', events: events.map(eventOf) });
  }

  #record({ subscription, messages }: OpenWatch, message: WatchMessage): void {
    const world = this.#world;
    messages!.push({ ...message, ...world.receipt() });
    world.count(`watch ${message.kind}`);
    if (message.kind === 'compacted') {
      subscription.next = world.prng.pick([0, message.revision]);
      return;
    }
    const revision = message.kind === 'events' ? message.events.at(-1)!.item.mod : message.revision;
    // Watches with a filter have the fewest events. They resume after their last event, like a client without progress.
    const ignoresProgress = subscription.shape.without !== null && this.#goal === Infinity;
    if (message.kind === 'events' || !ignoresProgress) subscription.next = revision + 1;
    world.received(revision);
  }
}
