// A node executes the writes of one connection to one key in their order. But a client changes connections: when it has
// found the leader, when the leader moves, and when it retries. A later write could then pass an earlier write.
//
// So the pending writes of each key form a chain, and a write is sent only on the connection that carries its
// predecessor. Otherwise the write waits until the predecessor is sent there too, or has ended (rule
// one-client-keeps-its-order). Keys are told apart by their hashes, because a collision only makes a write wait.

import { xxHash32 } from '../base/hash.js';
import { IdMap } from '../base/id-map.js';
import type { Channel } from './connection/channel.js';

/** One key of a write, in the chain of that key. */
interface Link {
  /** The hash of the key. */
  readonly id: number;
  readonly write: OrderedWrite;
  /** The write's link for its previous key. */
  readonly sibling: Link | null;
  earlier: Link | null;
  later: Link | null;
}

/** The newest link of each chain. */
export type WriteChains = IdMap<Link>;

/** The place of one write among its client's writes to the same keys. Add all keys in the step of the call. */
export class OrderedWrite {
  readonly #chains: WriteChains;
  #lastLink: Link | null = null;
  /** The connection that carries the current attempt. */
  #channel: Channel | null = null;
  /** The link whose predecessor this write waits for, and the function that tries again. */
  #blocked: { readonly link: Link; readonly resume: () => void } | null = null;

  constructor(chains: WriteChains) {
    this.#chains = chains;
  }

  get isWaiting(): boolean {
    return this.#blocked !== null;
  }

  add(key: Uint8Array, start = 0, length = key.length): this {
    const id = xxHash32(key, start, length) | 0;
    const earlier = this.#chains.get(id) ?? null;
    if (earlier?.write === this) return this;
    const link: Link = { id, write: this, sibling: this.#lastLink, earlier, later: null };
    if (earlier !== null) earlier.later = link;
    this.#chains.add(link);
    this.#lastLink = link;
    return this;
  }

  /** Returns true if the write must not be sent on the channel yet. `call.resume` is then called when that may change. */
  waitsBefore(channel: Channel, call: { resume(): void }): boolean {
    for (let link = this.#lastLink; link !== null; link = link.sibling) {
      if (link.earlier === null || link.earlier.write.#channel === channel) continue;
      this.#blocked = { link, resume: () => call.resume() };
      return true;
    }
    return false;
  }

  sent(channel: Channel): void {
    this.#channel = channel;
    for (let link = this.#lastLink; link !== null; link = link.sibling) OrderedWrite.#wake(link.later);
  }

  /** The attempt is over, and another attempt may follow. */
  returned(): void {
    this.#channel = null;
  }

  /** A second call does nothing. */
  end(): void {
    this.#blocked = null;
    for (let link = this.#lastLink; link !== null; link = link.sibling) {
      const { earlier, later } = link;
      if (earlier !== null) earlier.later = later;
      if (later !== null) later.earlier = earlier;
      else if (earlier !== null) this.#chains.add(earlier);
      else this.#chains.take(link.id);
      OrderedWrite.#wake(later);
    }
    this.#lastLink = null;
  }

  /** Each resumed write wakes the next write, so a direct call would overflow the stack in a long chain. */
  static #wake(link: Link | null): void {
    if (link === null || link.write.#blocked?.link !== link) return;
    queueMicrotask(link.write.#blocked.resume);
    link.write.#blocked = null;
  }
}
