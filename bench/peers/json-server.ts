import { createServer } from 'node:http';

/**
 * The least that answers a POST of JSON with JSON: no routes, rights, limits or log. It listens on
 * PORT, and prints `ready`.
 */
export function serveJson<Body>(handler: (body: Body) => unknown): void {
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    const answer = async (): Promise<void> => {
      const body = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
      const text = JSON.stringify(await handler(JSON.parse(body.toString()) as Body));
      response.writeHead(200, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) });
      response.end(text);
    };
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      answer().catch((error: unknown) => response.writeHead(500).end(String(error)));
    });
  });
  server.listen(Number(process.env.PORT), '127.0.0.1', () => process.stdout.write('ready\n'));
}
