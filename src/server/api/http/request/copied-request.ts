import type { HttpRequest } from '../../../../ports/http.ts';

/** The head of a request, which stays valid after the route's handler has returned. */
export class CopiedRequest implements HttpRequest {
  /** The approximate memory of the copy. */
  readonly bytes: number;
  readonly #method: string;
  readonly #url: string;
  readonly #query: string;
  readonly #parameters: readonly (string | undefined)[];
  readonly #headers: (readonly [name: string, value: string])[] = [];

  constructor(request: HttpRequest, parameterCount: number) {
    this.#method = request.getMethod();
    this.#url = request.getUrl();
    this.#query = request.getQuery() ?? '';
    this.#parameters = Array.from({ length: parameterCount }, (_, index) => request.getParameter(index));
    request.forEach((name, value) => this.#headers.push([name, value]));
    const headerBytes = this.#headers.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
    this.bytes = this.#url.length + this.#query.length + headerBytes;
  }

  getHeader(lowerCaseName: string | ArrayBuffer): string {
    const wanted = typeof lowerCaseName === 'string' ? lowerCaseName : Buffer.from(lowerCaseName).toString();
    return this.#headers.find(([name]) => name === wanted)?.[1] ?? '';
  }

  getUrl(): string {
    return this.#url;
  }

  getParameter(index: number): string | undefined {
    return this.#parameters[index];
  }

  getMethod(): string {
    return this.#method;
  }

  getQuery(): string {
    return this.#query;
  }

  forEach(callback: (lowerCaseName: string, value: string) => void): void {
    for (const [name, value] of this.#headers) callback(name, value);
  }
}
