import type { HttpRequest } from '../../ports/http.ts';
import { isName, type RequestHead } from './request-head.ts';

const NAMES = new WeakMap<ArrayBuffer, string>();

/** A request of the built-in server. */
export class NodeRequest implements HttpRequest {
  parameters: readonly string[] = [];
  readonly #method: string;
  readonly #path: string;
  readonly #query: string;
  readonly #headers: readonly string[];

  constructor({ method, target, headers }: RequestHead) {
    const mark = target.indexOf('?');
    this.#method = method;
    this.#path = mark === -1 ? target : target.slice(0, mark);
    this.#query = mark === -1 ? '' : target.slice(mark + 1);
    this.#headers = headers;
  }

  getHeader(lowerCaseName: string | ArrayBuffer): string {
    const name = typeof lowerCaseName === 'string' ? lowerCaseName : textOf(lowerCaseName);
    const headers = this.#headers;
    for (let i = 0; i < headers.length; i += 2) if (isName(headers[i]!, name)) return asUtf8(headers[i + 1]!);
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
    for (let i = 0; i < headers.length; i += 2) callback(headers[i]!, asUtf8(headers[i + 1]!));
  }
}

/** The parser reads headers as Latin-1. An Idempotency-Key must be the same text on both servers. */
function asUtf8(latin1: string): string {
  return /[\x80-\xff]/.test(latin1) ? Buffer.from(latin1, 'latin1').toString() : latin1;
}

function textOf(name: ArrayBuffer): string {
  let text = NAMES.get(name);
  if (text === undefined) NAMES.set(name, (text = Buffer.from(name).toString()));
  return text;
}
