import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo, Server, Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { afterwards } from '../../integration/data-directory.ts';

/** Listens on loopback until the test ends, and resolves with the port. */
export async function listenDuring(t: TestContext, server: Server, port = 0): Promise<number> {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  await once(server.listen(port, '127.0.0.1'), 'listening');
  afterwards(t, () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}

/** Runs an HTTP server until the test ends. */
export async function serve(t: TestContext, listener: RequestListener): Promise<URL> {
  return new URL(`http://127.0.0.1:${await listenDuring(t, createServer(listener))}`);
}
