export interface ListedRequest {
  /** The position in `OpenRequests`, or -1. */
  listIndex: number;
}

/** The unanswered requests of a port. A `Set` would hash each request, and move it to the old generation. */
export class OpenRequests<Request extends ListedRequest> {
  readonly #requests: Request[] = [];

  /** The order changes with each `delete`. */
  get all(): readonly Request[] {
    return this.#requests;
  }

  add(request: Request): void {
    request.listIndex = this.#requests.push(request) - 1;
  }

  /** A second call has no effect. */
  delete(request: Request): void {
    const index = request.listIndex;
    if (index === -1) return;
    const last = this.#requests.pop()!;
    if (last !== request) {
      this.#requests[index] = last;
      last.listIndex = index;
    }
    request.listIndex = -1;
  }
}
