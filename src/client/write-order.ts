// A node executes the writes of one connection to one key in their order. But a client changes connections: when it has
// found the leader, when the leader moves, and when it retries. A later write could then pass an earlier write.
//
// So the pending writes of each key form a chain, and a write is sent only on the connection that carries its
// predecessor. Otherwise the write waits until the predecessor is sent there too, or has ended (rule
// one-client-keeps-its-order). Keys are told apart by their hashes, because a collision only makes a write wait.
//
// The chains would cost a tenth of a put. They are needless while each write goes out at once, on the same connection as
// the last write of its route. So they are built only after a *disturbance*, until the writes of that time have ended.

import { xxHash32 } from '../base/hash.ts';
import { LinkedList, type ListEntry } from '../base/linked-list.ts';
import type { Channel } from './connection/channel.ts';
import type { Channels } from './connection/pool.ts';
import type { PendingWrite } from './pending-writes.ts';

/** One key of a write, in the chain of that key. */
interface Link {
  readonly hash: number;
  readonly write: OrderedWrite;
  earlier: Link | null;
  later: Link | null;
}

/** The place of one write among the writes of its client. Only `WriteOrder` changes the fields of the order. */
export class OrderedWrite {
  readonly order: WriteOrder;
  readonly sequence: number;
  readonly entry: ListEntry<OrderedWrite>;
  /** What `deleteRange` must know of the write. Null for a deletion, and for a part of a batch. */
  stores: PendingWrite | null = null;
  /** Null if the write keeps no order, or has left it. */
  keys: (() => readonly Uint8Array[]) | null;
  /** Null until the write is in the chains of its keys. */
  links: Link[] | null = null;
  /** The connection that carries the current attempt. */
  channel: Channel | null = null;
  /** The link whose predecessor this write waits for, and the function that tries again. */
  blocked: { readonly link: Link; readonly resume: () => void } | null = null;

  constructor(order: WriteOrder, sequence: number, keys: OrderedWrite['keys']) {
    this.order = order;
    this.sequence = sequence;
    this.entry = order.pending.push(this);
    this.keys = keys;
  }
}

export class WriteOrder {
  /** All pending writes of the client, in the order of the user's calls. */
  readonly pending = new LinkedList<OrderedWrite>();
  /** The newest link of each chain. */
  readonly #chains = new Map<number, Link>();
  readonly #lastChannels = new WeakMap<Channels, Channel>();
  #lastSequence = 0;
  #lastTriedSequence = 0;
  /** The writes up to this sequence began before the last disturbance. */
  #disturbedSequence = 0;

  /** Call it in the step of the user's call, and end the result. Without keys, the write is only listed. */
  begin(keys: OrderedWrite['keys']): OrderedWrite {
    if (keys !== null) this.#lastSequence++;
    return new OrderedWrite(this, this.#lastSequence, keys);
  }

  /** The next write of a key may take another connection than its pending writes. */
  disturb(): void {
    this.#disturbedSequence = this.#lastSequence;
  }

  /** Returns true if the write must not be sent on the channel yet. `call.resume` is then called when that may change. */
  mustWait(write: OrderedWrite, route: Channels, channel: Channel, call: { resume(): void }): boolean {
    if (write.sequence !== this.#lastTriedSequence + 1 || this.#lastChannels.get(route) !== channel) {
      this.#lastChannels.set(route, channel);
      this.disturb();
    }
    this.#lastTriedSequence = Math.max(this.#lastTriedSequence, write.sequence);
    if (write.keys === null || write.entry.previous === null) return false;
    if (this.pending.first!.item.sequence > this.#disturbedSequence) return false;
    this.#completeChains();
    // The predecessor of the last key tends to end last, so a large batch is seldom checked again.
    const link = write.links!.findLast(({ earlier }) => earlier !== null && earlier.write.channel !== channel);
    if (link === undefined) return false;
    write.blocked = { link, resume: call.resume.bind(call) };
    this.disturb();
    return true;
  }

  sent(write: OrderedWrite, channel: Channel): void {
    write.channel = channel;
    if (write.links !== null) for (const { later } of write.links) wake(later);
  }

  /** The attempt has failed, and another attempt follows. */
  returned(write: OrderedWrite): void {
    write.channel = null;
    this.disturb();
  }

  /** From now on the write neither waits nor holds another write back. A second call does nothing. */
  leave(write: OrderedWrite): void {
    if (write.keys === null) return;
    // An ended write in V8's old generation would keep its values alive, which costs a batch a quarter more.
    write.keys = write.blocked = null;
    if (write.links !== null) for (const link of write.links) this.#unlink(link);
  }

  /** The write is no longer pending. A second call does nothing. */
  end(write: OrderedWrite): void {
    this.leave(write);
    write.stores = null;
    this.pending.remove(write.entry);
  }

  /** The writes that are in no chain yet are the newest. */
  #completeChains(): void {
    let first: ListEntry<OrderedWrite> | null = null;
    for (let entry = this.pending.last; entry?.item.links === null; entry = entry.previous) first = entry;
    for (let entry = first; entry !== null; entry = entry.next) {
      const write = entry.item;
      write.links = [];
      for (const key of write.keys?.() ?? []) {
        const hash = xxHash32(key, 0, key.length) | 0;
        const earlier = this.#chains.get(hash) ?? null;
        if (earlier?.write === write) continue;
        const link: Link = { hash, write, earlier, later: null };
        if (earlier !== null) earlier.later = link;
        this.#chains.set(hash, link);
        write.links.push(link);
      }
    }
  }

  #unlink({ hash, earlier, later }: Link): void {
    if (earlier !== null) earlier.later = later;
    if (later !== null) later.earlier = earlier;
    else if (earlier !== null) this.#chains.set(hash, earlier);
    else this.#chains.delete(hash);
    wake(later);
  }
}

/** Each resumed write wakes the next write, so a direct call would overflow the stack in a long chain. */
function wake(link: Link | null): void {
  if (link === null || link.write.blocked?.link !== link) return;
  queueMicrotask(link.write.blocked.resume);
  link.write.blocked = null;
}
