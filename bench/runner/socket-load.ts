// One load generator for servers with different protocols. It sends prepared bytes and decodes no
// answer, so it takes the same small share of the cores from each of them.

import { once } from 'node:events';
import { connect } from 'node:net';

export interface Protocol {
  /** The length of the answer that begins with these bytes; null while they do not tell it. */
  answerBytes(begin: Buffer): number | null;
  isSuccess(answer: Buffer): boolean;
}

export interface SocketLoad {
  readonly port: number;
  readonly protocol: Protocol;
  /** They are sent in turn, again and again. */
  readonly requests: readonly Buffer[];
  readonly connections: number;
  /** Returns the second request of a call that needs two, or null if this answer ends the call. */
  readonly followUp?: (answer: Buffer) => Buffer | null;
}

export const HTTP_PROTOCOL: Protocol = {
  answerBytes(begin) {
    const headEnd = begin.indexOf('\r\n\r\n');
    if (headEnd < 0) return null;
    const head = begin.toString('latin1', 0, headEnd);
    const length = /content-length: (\d+)/i.exec(head);
    if (length === null) throw new Error(`expected an answer with a Content-Length, found:\n${head}`);
    return headEnd + 4 + Number(length[1]);
  },
  isSuccess: (answer) => answer.toString('latin1', 9, 12) === '200',
};

export function httpPost(path: string, body: unknown, method: 'POST' | 'PATCH' = 'POST'): Buffer {
  const text = JSON.stringify(body);
  const headers = `Host: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(text)}`;
  return Buffer.from(`${method} ${path} HTTP/1.1\r\n${headers}\r\n\r\n${text}`);
}

/** Answers a second in a closed loop. The requests under way at the end are waited for, and count. */
export async function socketLoad(load: SocketLoad, seconds: number): Promise<number> {
  const { port, protocol, requests, connections, followUp } = load;
  const start = performance.now();
  let sent = 0;
  const runConnection = async (): Promise<void> => {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true });
    await once(socket, 'connect');
    const send = (): unknown => socket.write(requests[sent++ % requests.length]!);
    let answer: Buffer | null = null;
    send();
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      answer = answer === null ? chunk : Buffer.concat([answer, chunk]);
      if (answer.length < (protocol.answerBytes(answer) ?? Infinity)) continue;
      if (!protocol.isSuccess(answer)) throw new Error(`expected results, found ${answer.toString('utf8', 0, 1000)}`);
      const second: Buffer | null = followUp?.(answer) ?? null;
      answer = null;
      if (second !== null) socket.write(second);
      else if (performance.now() - start < seconds * 1000) send();
      else return;
    }
    throw new Error(`the server at port ${port} closed a connection`);
  };
  await Promise.all(Array.from({ length: connections }, runConnection));
  return sent / ((performance.now() - start) / 1000);
}
