import type { HttpRequest } from '../../../ports/http.js';
import type { Random } from '../../../ports/random.js';

/** uWebSockets looks a header up faster by bytes than by a string. */
const REQUEST_ID = new TextEncoder().encode('x-request-id').buffer;
/** An id stands in headers, JSON and log lines, so it has no character that is special there. */
const USABLE_ID = /^[\w.:/+=@-]{1,128}$/;

/** Gives each request an id. Its answer and its log lines show it. */
export class RequestIds {
  /** Random, so that nodes and restarts of a node have different ids. */
  readonly #prefix: string;
  #count = 0;

  constructor(random: Pick<Random, 'uint32'>) {
    this.#prefix = `${random.uint32().toString(36)}-`;
  }

  /** The client's own id when it has sent a usable one, else a new one. */
  idOf(request: HttpRequest): string {
    const sent = request.getHeader(REQUEST_ID);
    return sent !== '' && USABLE_ID.test(sent) ? sent : this.#prefix + ++this.#count;
  }
}
