import { once } from 'node:events';
import { request, type IncomingMessage, type RequestOptions } from 'node:http';
import type { Socket } from 'node:net';

/** Sends a request over a socket that is open. Resolves when the answer begins. */
export async function ask(socket: Socket, options: RequestOptions, body?: string | Buffer): Promise<IncomingMessage> {
  const headers = Object.assign({ Connection: 'keep-alive' }, options.headers);
  const asked = request({ ...options, headers, createConnection: () => socket });
  asked.end(body);
  const [answer] = (await once(asked, 'response')) as [IncomingMessage];
  return answer;
}

/**
 * Reads one chunk in each loop turn. A server in the same process writes more than that, so the
 * buffers of the system fill up. Rejects if the body is cut off, or its chunks are malformed.
 */
export async function readSlowly(answer: IncomingMessage, isEnough = (_chunk: Buffer) => false): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of answer as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    if (isEnough(chunk)) break;
    await new Promise(setImmediate);
  }
  return Buffer.concat(chunks);
}

/** Sends each piece in a loop turn of its own. Resolves with what came until `until` held, or the socket closed. */
export async function converse(
  socket: Socket,
  pieces: readonly (string | Buffer)[],
  until: RegExp | null = null,
): Promise<string> {
  let text = '';
  const ended = new Promise<void>((resolve) => {
    const take = (chunk: Buffer): void => {
      text += chunk.toString();
      if (until?.test(text) !== true) return;
      socket.off('data', take);
      resolve();
    };
    socket.on('data', take).once('close', () => resolve());
  });
  for (const piece of pieces) {
    await new Promise((resolve) => socket.write(piece, resolve));
    await new Promise(setImmediate);
  }
  await ended;
  return text;
}
