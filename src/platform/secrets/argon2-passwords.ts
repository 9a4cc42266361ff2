import { requireNative } from '../../base/native-module.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Passwords } from '../../ports/passwords.ts';

/** Hashes with argon2id, with the settings that OWASP recommends: 19 MiB and two passes. */
export class Argon2Passwords implements Passwords {
  /** One hash at a time: each takes a thread of those that read from the disk, and much memory. */
  readonly #hashing = new Semaphore(1);
  /**
   * Users that don't exist are checked against this hash, so that the time of a response does not
   * tell who does.
   */
  #nobody: Promise<string> | null = null;

  hash(password: string): Promise<string> {
    return this.#hashing.run(() => argon2().hash(password));
  }

  async verify(hash: string, password: string): Promise<boolean> {
    this.#nobody ??= this.hash('nobody');
    const known = hash === '' ? await this.#nobody : hash;
    const fits = await this.#hashing.run(() => argon2().verify(known, password));
    return fits && hash !== '';
  }
}

/** Loaded only by nodes that check a password. */
function argon2(): typeof import('@node-rs/argon2') {
  return requireNative('@node-rs/argon2') as typeof import('@node-rs/argon2');
}
