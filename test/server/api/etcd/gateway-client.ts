import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import https, { type RequestOptions } from 'node:https';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';

export function base64(content: string): string {
  return Buffer.from(content).toString('base64');
}

/** Sends a POST request over HTTP/1.1, unless the options have another method. A string is sent as it is. */
export async function openJson(
  url: string,
  body: object | string,
  options: RequestOptions = {},
): Promise<IncomingMessage> {
  const request = (url.startsWith('https') ? https : http).request(url, { method: 'POST', ...options });
  // After the headers, the response reports any error.
  request.on('error', () => {}).end(typeof body === 'string' ? body : JSON.stringify(body));
  return ((await once(request, 'response')) as [IncomingMessage])[0];
}

/** Resolves with the status, a space, and the body. */
export async function callJson(url: string, body: object | string, options?: RequestOptions): Promise<string> {
  const response = await openJson(url, body, options);
  return `${response.statusCode} ${await text(response)}`;
}

/** Returns a function that reads the next line of a stream. */
export function linesOf(response: IncomingMessage): () => Promise<string> {
  const lines = createInterface(response)
    .on('error', () => {})
    [Symbol.asyncIterator]();
  return async () => String((await lines.next()).value);
}
