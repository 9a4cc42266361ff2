import { createHmac } from 'node:crypto';
import { invalidRequest, CairnError } from '../../base/errors.ts';
import { AdmissionQueue, type Caller } from '../../ports/admission-queue.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Passwords } from '../../ports/passwords.ts';
import { Slice } from '../../ports/slice.ts';
import type { QueuePool } from '../../ports/queue-pool.ts';
import { LOGGED_IN, LOGIN_MS, type User } from './auth-config.ts';
import type { Access } from './access.ts';

export interface Login {
  readonly token: string;
  readonly expiresAtMs: number;
}

type LoginAccess = Pick<Access, 'known' | 'randomText' | 'refuseOnEdge'>;

interface Failures {
  count: number;
  /** No attempt is allowed before this time of the monotonic clock. */
  untilMs: number;
}

/** The failure counters that apply to one login attempt. */
interface Counters {
  /** The pair of user and address. */
  readonly origin: string;
  /** The counters that can delay this attempt. A wrong password raises their counts and their delays. */
  readonly names: readonly string[];
  /** A wrong password raises the count of this counter, but not its delay. */
  readonly alsoCounted: string | null;
}

/** This many wrong passwords cause no delay. */
const FREE_FAILURES = 3;
const FIRST_WAIT_MS = 250;
/** With a longer delay, an anonymous client could lock users out. */
const LONGEST_WAIT_MS = 8000;
/** A check takes some 30 ms, so the first logins of 1,000 different users fit into this time. */
const MAX_WAIT_MS = 60_000;
const MAX_REMEMBERED = 10_000;
const MAX_PASSWORD_CHARACTERS = 1024;
/** No user with a password has a longer name. */
const MAX_NAME_LENGTH = 301;

/**
 * Checks passwords, with exponential backoff for the user and the address after wrong passwords. Any check may fail
 * and so forbid the next attempt. Checks therefore run one at a time, and the waiting addresses take turns.
 *
 * Programs repeat their logins: etcd's Go client logs in for each stream. So a right password is hashed only once, and
 * a wrong password counts only once against its user and address (rule only-guesses-delay-logins).
 */
export class Logins {
  readonly queue: AdmissionQueue;
  readonly #access: LoginAccess;
  readonly #passwords: Passwords;
  readonly #clock: Clock;
  readonly #failures = new Map<string, Failures>();
  /** The addresses from which users have logged in. */
  readonly #knownOrigins = new Set<string>();
  /** The fingerprints of the passwords that were right. */
  readonly #verified = new Set<string>();
  readonly #slice: Slice;

  constructor(access: LoginAccess, passwords: Passwords, clock: Clock, queuePool?: QueuePool) {
    this.queue = new AdmissionQueue('logins', 1, clock, queuePool);
    this.#access = access;
    this.#passwords = passwords;
    this.#clock = clock;
    this.#slice = new Slice(clock);
  }

  /**
   * `address`: where the client is, as `networkOf` names it. Rejects with `unauthenticated`,
   * `rate_limited`, `overloaded` or `read_only`.
   */
  async login(name: string, password: string, address: string, caller?: Caller): Promise<Login> {
    const { since } = await this.check(name, password, address, caller);
    const expiresAtMs = this.#access.known.nowMs + LOGIN_MS;
    const token = this.#access.known.tokenFor(name, LOGGED_IN + this.#access.randomText(12), expiresAtMs, since);
    return { token, expiresAtMs };
  }

  knows(name: string): boolean {
    return this.#userOf(name) !== undefined;
  }

  /** False for users who authenticate by certificate or through an external issuer. */
  hasPassword(name: string): boolean {
    return (this.#userOf(name)?.password ?? '') !== '';
  }

  #userOf(name: string): User | undefined {
    return this.#access.known.set?.users.find((each) => each.name === name);
  }

  /** Resolves with the user as it was when the password was compared. It may have changed since. */
  async check(name: string, password: string, address: string, caller?: Caller): Promise<User> {
    this.#access.refuseOnEdge();
    // Names are remembered, so long names would fill the memory.
    if (name.length > MAX_NAME_LENGTH) throw wrongPassword();
    if (!this.queue.tryAcquire()) {
      this.#mustNotWait(this.#countersOf(name, address).names);
      await this.queue.wait({ bytes: password.length, maxWaitMs: MAX_WAIT_MS, user: address, caller });
    }
    try {
      if (this.queue.length > 0 && this.#slice.isOver) await this.#slice.turn();
      if (caller?.isOpen === false) throw new CairnError('unavailable', 'the client has disconnected');
      return await this.#verify(name, password, address);
    } finally {
      this.queue.release();
    }
  }

  /** The key is the stored hash with its salt, so a change of the password outdates all fingerprints of its user. */
  #fingerprintOf(name: string, password: string): string {
    const attempt = JSON.stringify([name, password.slice(0, MAX_PASSWORD_CHARACTERS)]);
    return createHmac('sha256', this.#userOf(name)?.password ?? '')
      .update(attempt)
      .digest('base64');
  }

  #countersOf(name: string, address: string): Counters {
    const origin = `${name} from ${address}`;
    // Failed guesses from other addresses must not lock out the user's own machines.
    const guesser = `address ${address}`;
    if (this.#knownOrigins.has(origin)) return { origin, names: [origin, guesser], alsoCounted: null };
    // An address that keeps guessing must not lock out new addresses either.
    const [ofGuessers, ofOthers] = [`user ${name}`, `user ${name} from new addresses`];
    return this.#failures.has(guesser)
      ? { origin, names: [ofGuessers, guesser], alsoCounted: ofOthers }
      : { origin, names: [ofOthers, guesser], alsoCounted: ofGuessers };
  }

  #mustNotWait(names: readonly string[]): void {
    const nowMs = this.#clock.monotonicMs();
    const waitMs = Math.max(...names.map((each) => (this.#failures.get(each)?.untilMs ?? nowMs) - nowMs));
    if (waitMs <= 0) return;
    const retryAfter = Math.ceil(waitMs / 1000);
    const text = `too many wrong passwords for this user or from this address; try again in ${retryAfter} s`;
    throw new CairnError('rate_limited', text, { extra: { retryAfter } });
  }

  async #verify(name: string, password: string, address: string): Promise<User> {
    const fingerprint = this.#fingerprintOf(name, password);
    const { origin, names, alsoCounted } = this.#countersOf(name, address);
    // The delay also applies to a password with a known result. Otherwise each rejection would rule out a guess.
    this.#mustNotWait(names);
    this.#mustNotWait([fingerprint]);
    const user = this.#userOf(name);
    const fits =
      this.#verified.has(fingerprint) ||
      (await this.#passwords.verify(user?.password ?? '', password.slice(0, MAX_PASSWORD_CHARACTERS)));
    if (fits && user !== undefined) {
      for (const each of names) this.#failures.delete(each);
      remember(this.#knownOrigins, origin);
      remember(this.#verified, fingerprint);
      return user;
    }
    // A program that repeats an outdated password learns nothing new, and delays only itself.
    const isRepeated = this.#failures.has(fingerprint);
    this.#failed(fingerprint);
    if (isRepeated) throw wrongPassword();
    for (const each of names) this.#failed(each);
    if (alsoCounted !== null) this.#failed(alsoCounted, false);
    throw wrongPassword();
  }

  #failed(name: string, waits = true): void {
    const { count: before = 0, untilMs = 0 } = this.#failures.get(name) ?? {};
    const count = before + 1;
    const waitMs = count <= FREE_FAILURES ? 0 : FIRST_WAIT_MS * 2 ** Math.min(10, count - FREE_FAILURES - 1);
    // The entry moves to the end of the map, whose first entry is the oldest.
    this.#failures.delete(name);
    if (this.#failures.size >= MAX_REMEMBERED) this.#failures.delete(this.#failures.keys().next().value!);
    const nextMs = this.#clock.monotonicMs() + Math.min(LONGEST_WAIT_MS, waitMs);
    this.#failures.set(name, { count, untilMs: waits ? nextMs : untilMs });
  }

  /** Rejects with `invalid_request` for a password that is too easy to guess. */
  async hash(password: string): Promise<string> {
    const problem = passwordProblem(password);
    if (problem !== null) throw invalidRequest(`password: ${problem}`);
    return this.#passwords.hash(password);
  }
}

/** Returns why the text cannot be a new password, or null. */
export function passwordProblem({ length }: string): string | null {
  if (length >= 8 && length <= MAX_PASSWORD_CHARACTERS) return null;
  return `expected 8 to ${MAX_PASSWORD_CHARACTERS} characters, found ${length}`;
}

function remember(set: Set<string>, member: string): void {
  if (set.size >= MAX_REMEMBERED) set.clear();
  set.add(member);
}

function wrongPassword(): CairnError {
  return new CairnError('unauthenticated', 'wrong user name or password');
}
