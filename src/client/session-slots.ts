import { MAX_SESSION_SLOTS, SESSION_CLIENT_BYTES, type WriteName } from '../encoding/codec/client-hot-codec.ts';
import type { Random } from '../ports/random.ts';

/** A session slot with the sequence number of its current write. Together they are the name of that write. */
export interface NamedWrite extends WriteName {
  sequence: number;
  repeated: boolean;
}

/**
 * Gives each write of a client a name, so that a node that gets it again answers as before instead
 * of writing twice: see Session in proto/client.proto.
 */
export class SessionSlots {
  readonly #random: Pick<Random, 'fill'>;
  /** The first write draws this id, so processes that start from one snapshot of an unused client get different ids. */
  readonly #client = new Uint8Array(SESSION_CLIENT_BYTES);
  /** Slots that no write has. */
  readonly #free: NamedWrite[] = [];
  #slots = 0;

  constructor(random: Pick<Random, 'fill'>) {
    this.#random = random;
  }

  /** The number of writes in progress. */
  get usedCount(): number {
    return this.#slots - this.#free.length;
  }

  /** Returns the name for a new write, or null if all slots are in use. Give it back when the write has ended. */
  take(): NamedWrite | null {
    let name = this.#free.pop();
    if (name === undefined) {
      if (this.#slots >= MAX_SESSION_SLOTS) return null;
      if (this.#slots === 0) this.#random.fill(this.#client);
      name = { client: this.#client, slot: this.#slots++, sequence: 0, repeated: false };
    }
    name.sequence++;
    name.repeated = false;
    return name;
  }

  giveBack(name: NamedWrite): void {
    this.#free.push(name);
  }
}
