import { invalid } from '../errors.ts';
import { bytesOf } from '../fields.ts';
import { found } from '../found.ts';

/** Leaves room for the rest of a key. */
const MAX_NAME_BYTES = 4000;
/** Revisions have at most so many digits. */
const TICKET_DIGITS = 16;

/**
 * The keys of one lock. All have its name in braces, so they lie in one partition. `}` and `%` are
 * escaped in the name, so that no lock has keys of another one.
 */
export class LockKeys {
  readonly name: string;
  /** This key exists while the lock is held. Its revision is the fencing token. It is a prefix of `renewal`. */
  readonly lock: string;
  /** The holder rewrites this key periodically, as a heartbeat. */
  readonly renewal: string;
  /** Each waiting contender has a key in this range. */
  readonly queueStart: string;
  readonly queueEnd: string;

  /** Throws a TypeError or an InvalidRequestError. */
  constructor(name: string) {
    if (typeof name !== 'string') throw new TypeError(`name: expected a string, found ${found(name)}`);
    const text = name.replaceAll('%', '%25').replaceAll('}', '%7D');
    const { length } = bytesOf(text, 'name');
    if (length === 0 || length > MAX_NAME_BYTES) {
      throw invalid('invalid_key', `name: expected 1 to ${MAX_NAME_BYTES} bytes, found ${length}`);
    }
    this.name = name;
    this.lock = `lock:{${text}}`;
    this.renewal = `${this.lock}:renewed`;
    this.queueStart = `lock-queue:{${text}}:`;
    this.queueEnd = `lock-queue:{${text}};`;
  }

  /**
   * Queue entries are in the order of their tickets. `id` tells apart those with the same ticket.
   */
  queueKey(ticket: number, id: string): string {
    return `${this.queueStart}${String(ticket).padStart(TICKET_DIGITS, '0')}-${id}`;
  }
}
