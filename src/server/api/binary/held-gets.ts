// In a cluster, a linearizable get waits for a confirmation of its replica. A promise, a closure and a copy for each get
// would cost several times as much as the lookup. So a connection keeps the keys of these gets in one buffer, and tries
// the gets again in one loop, which writes their responses as on a single node.

import type { ConfirmationWaiter, ReadConfirmation } from '../../../database/reads/read-confirmation.ts';
import type { BinaryCall } from './requests-under-way.ts';

const NO_KEYS = new Uint8Array(0);
const FIRST_BUFFER_BYTES = 256;
/** An idle connection does not keep a larger buffer. */
const KEPT_BUFFER_BYTES = 4 << 10;

export interface HeldGet {
  readonly call: BinaryCall;
  keyStart: number;
  readonly keyLength: number;
  confirmation: ReadConfirmation;
  /** The get was tried after its confirmation, and has to wait for the disk or the router. */
  isBlocked: boolean;
}

/** The gets of one connection that wait for a confirmation, or after it for room in the output. */
export class HeldGets implements ConfirmationWaiter {
  /** The keys, in the order of the gets. */
  keys: Uint8Array = NO_KEYS;
  keyBytes = 0;
  /** True if `retry` may find a get whose confirmation has ended. */
  isReady = false;
  readonly #gets: HeldGet[] = [];
  readonly #onReady: () => void;

  constructor(onReady: () => void) {
    this.#onReady = onReady;
  }

  get length(): number {
    return this.#gets.length;
  }

  /** Whether a get still depends on the node that is open now. */
  get isConfirming(): boolean {
    return this.#gets.some(({ confirmation }) => confirmation.isPending);
  }

  add(call: BinaryCall, bytes: Uint8Array, start: number, keyLength: number, confirmation: ReadConfirmation): void {
    const keyStart = this.keyBytes;
    this.keyBytes += keyLength;
    if (this.keyBytes > this.keys.length) this.#grow();
    const { keys } = this;
    for (let i = 0; i < keyLength; i++) keys[keyStart + i] = bytes[start + i]!;
    this.#gets.push({ call, keyStart, keyLength, confirmation, isBlocked: false });
    confirmation.wait(this);
  }

  #grow(): void {
    const keys = new Uint8Array(Math.max(FIRST_BUFFER_BYTES, 2 * this.keyBytes));
    keys.set(this.keys);
    this.keys = keys;
  }

  confirmationEnded(): void {
    this.isReady = true;
    this.#onReady();
  }

  /** Offers each get whose confirmation has ended. The get stays here if `serve` returns false. */
  retry(serve: (get: HeldGet) => boolean): void {
    const gets = this.#gets;
    let keptCount = 0;
    let keptBytes = 0;
    this.isReady = false;
    for (const get of gets) {
      if (!get.confirmation.isPending) {
        if (serve(get)) continue;
        // After a split, `serve` gives the get another confirmation.
        if (get.confirmation.isPending) get.confirmation.wait(this);
        else this.isReady = true;
      }
      if (get.keyStart !== keptBytes) this.keys.copyWithin(keptBytes, get.keyStart, get.keyStart + get.keyLength);
      get.keyStart = keptBytes;
      keptBytes += get.keyLength;
      gets[keptCount++] = get;
    }
    gets.length = keptCount;
    this.keyBytes = keptBytes;
    if (keptCount === 0 && this.keys.length > KEPT_BUFFER_BYTES) this.keys = NO_KEYS;
  }

  takeAll(): BinaryCall[] {
    this.isReady = false;
    for (const get of this.#gets) this.noteKey(get);
    return this.#gets.splice(0).map(({ call }) => call);
  }

  /** Only a get that turns out to be slow or profiled needs a copy of its key. */
  noteKey({ call, keyStart, keyLength }: HeldGet): void {
    call.details.noteKey(this.keys, keyStart, keyLength);
  }
}
