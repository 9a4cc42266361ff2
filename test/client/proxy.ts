import { once } from 'node:events';
import net from 'node:net';
import type { TestContext } from 'node:test';

/** Relays to a server, and cuts all connections when told. */
export async function proxy(
  t: TestContext,
  target: () => number,
): Promise<{ port: number; cut(): void; dropAnswers(): void; connections(): number; answeredBytes(): number }> {
  const sockets = new Set<net.Socket>();
  const upstreams = new Set<net.Socket>();
  let accepted = 0;
  let answeredBytes = 0;
  const server = net.createServer((socket) => {
    accepted++;
    const upstream = net.connect(target(), '127.0.0.1');
    upstreams.add(upstream);
    upstream.on('data', (chunk: Buffer) => (answeredBytes += chunk.length));
    for (const [one, other] of [
      [socket, upstream],
      [upstream, socket],
    ] as const) {
      sockets.add(one);
      one.on('error', () => other.destroy());
      one.on('close', () => other.destroy());
      one.pipe(other);
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const cut = (): void => {
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  };
  t.after(() => {
    cut();
    server.close();
  });
  return {
    port: (server.address() as net.AddressInfo).port,
    cut,
    // Later connections get their answers.
    dropAnswers: () => upstreams.forEach((upstream) => upstream.unpipe()),
    connections: () => accepted,
    answeredBytes: () => answeredBytes,
  };
}
