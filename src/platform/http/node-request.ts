import type { IncomingMessage } from 'node:http';
import type { HttpRequest } from '../../ports/http.js';

/** HTTP/1.0 needs no Host, and health checks send none. Browsers always send one. */
const DEFAULT_HOST = 'localhost';

const NAMES = new WeakMap<ArrayBuffer, string>();

/** A request of `node:http`. It reads the raw headers, as Node.js joins or drops repeated ones. */
export class NodeRequest implements HttpRequest {
  parameters: readonly string[] = [];
  readonly #method: string;
  readonly #path: string;
  readonly #query: string;
  /** Names in lower case, and values, in turn. */
  readonly #headers: string[];

  constructor({ method = '', url = '', rawHeaders, headers }: IncomingMessage) {
    const mark = url.indexOf('?');
    this.#method = method.toLowerCase();
    this.#path = mark === -1 ? url : url.slice(0, mark);
    this.#query = mark === -1 ? '' : url.slice(mark + 1);
    this.#headers = rawHeaders.map((text, i) => (i % 2 === 0 ? text.toLowerCase() : asUtf8(text)));
    if (headers.host === undefined) this.#headers.push('host', DEFAULT_HOST);
  }

  getHeader(lowerCaseName: string | ArrayBuffer): string {
    const name = typeof lowerCaseName === 'string' ? lowerCaseName : textOf(lowerCaseName);
    const headers = this.#headers;
    for (let i = 0; i < headers.length; i += 2) if (headers[i] === name) return headers[i + 1]!;
    return '';
  }

  getUrl(): string {
    return this.#path;
  }

  getParameter(index: number): string | undefined {
    return this.parameters[index];
  }

  getMethod(): string {
    return this.#method;
  }

  getQuery(): string {
    return this.#query;
  }

  forEach(callback: (lowerCaseName: string, value: string) => void): void {
    const headers = this.#headers;
    for (let i = 0; i < headers.length; i += 2) callback(headers[i]!, headers[i + 1]!);
  }
}

/** Node.js reads headers as Latin-1. An Idempotency-Key must be the same text on both servers. */
function asUtf8(latin1: string): string {
  return /[\x80-\xff]/.test(latin1) ? Buffer.from(latin1, 'latin1').toString() : latin1;
}

function textOf(name: ArrayBuffer): string {
  let text = NAMES.get(name);
  if (text === undefined) NAMES.set(name, (text = Buffer.from(name).toString()));
  return text;
}
