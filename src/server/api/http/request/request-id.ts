import type { Random } from '../../../../ports/random.ts';

/** An id stands in headers, JSON and log lines, so it has no character that is special there. */
const USABLE_ID = /^[\w.:/+=@-]{1,128}$/;

/** The id that a client has sent, or the number of the request. Most numbers never become text. */
export type RequestId = string | number;

/** Gives each request an id. Its answer and its log lines show it. */
export class RequestIds {
  /** Stands before each number. It is random, so that nodes and restarts have different ids. */
  readonly prefix: string;
  #count = 0;

  constructor(random: Pick<Random, 'uint32'>) {
    this.prefix = `${random.uint32().toString(36)}-`;
  }

  /** The client's own id when it has sent a usable one, else a new one. */
  idOf(sent: string): RequestId {
    return sent !== '' && USABLE_ID.test(sent) ? sent : ++this.#count;
  }

  textOf(id: RequestId): string {
    return typeof id === 'number' ? this.prefix + id : id;
  }
}
