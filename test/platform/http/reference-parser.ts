import { createServer, IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import { MAX_HEAD_BYTES } from '../../../src/ports/http.ts';

/** Collects its body without the ticks of a stream. */
export class ReferenceRequest extends IncomingMessage {
  body = '';

  override push(chunk: Buffer | null): boolean {
    this.body += chunk?.toString('latin1') ?? '';
    return true;
  }
}

const server = createServer({
  IncomingMessage: ReferenceRequest,
  maxHeaderSize: MAX_HEAD_BYTES,
  requireHostHeader: false,
  insecureHTTPParser: false,
});
for (const event of ['request', 'checkContinue', 'checkExpectation']) {
  server.on(event, (request: ReferenceRequest) => (request.socket as Duplex as ReferenceParser).requests.push(request));
}
server.on('clientError', (_error, connection) => connection.destroy());

/** A connection of `node:http` without a network. It is destroyed when `node:http` rejects its input. */
export class ReferenceParser extends Duplex {
  readonly requests: ReferenceRequest[] = [];

  constructor() {
    super({ read() {}, write: (_chunk, _encoding, done) => done() });
    server.emit('connection', this);
  }

  get completeCount(): number {
    return this.requests.filter(({ complete }) => complete).length;
  }

  feed(pieces: readonly Buffer[]): void {
    for (const piece of pieces) if (!this.destroyed) this.emit('data', piece);
  }
}
