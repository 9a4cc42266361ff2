// Loads the NATS libraries, so only a node that delivers to NATS imports this file.
//
// The library's own `connect` can't be aborted, and leaves its socket open if a server accepts the
// connection and then says nothing. So its transport gets a socket from here. That relies on its
// internals, and the version in package.json is exact.
import { createRequire } from 'node:module';
import net from 'node:net';
import path from 'node:path';
import type { ConnectionOptions, ProtocolHandler, Parser as NatsParser, Transport } from '@nats-io/transport-node';
import { credentialsOf, hostOf, parseSinkAddress } from '../../base/sink-address.ts';
import { LARGE_BATCH_REMEDY, SINK_TIMEOUT_MS, type NatsSpec } from '../../ports/sink.ts';
import { networkReason } from './network-reason.ts';

/** The members of the library's transport that this file uses. */
interface NodeTransport extends Transport {
  socket: net.Socket;
  readonly options: ConnectionOptions;
  dial(): Promise<net.Socket>;
  tlsFirst(): Promise<net.Socket>;
  peekInfo(): Promise<unknown>;
  startTLS(): Promise<net.Socket>;
}

// The package does not export its transport. `import` would load a second copy of the classes that the transport uses.
const require = createRequire(import.meta.url);
const entry = require.resolve('@nats-io/transport-node');
const { errors, NatsConnectionImpl, Parser, setTransportFactory } = require(
  entry,
) as typeof import('@nats-io/transport-node');
const { NodeTransport } = require(path.join(entry, '../node_transport.js')) as {
  NodeTransport: new () => NodeTransport;
};
const { jetstream } = require('@nats-io/jetstream') as typeof import('@nats-io/jetstream');

export interface NatsConnection {
  readonly isClosed: boolean;
  /** Resolves when a stream has stored the message. Rejects with an error for `natsProblem`. */
  publish(id: string, body: Uint8Array): Promise<void>;
}

interface OwnOptions extends ConnectionOptions {
  readonly own: { readonly host: string; readonly port: number; readonly signal: AbortSignal };
}

class AbortableTransport extends NodeTransport {
  override dial(): Promise<net.Socket> {
    const { host, port, signal } = (this.options as OwnOptions).own;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const socket = net.connect({ host, port, noDelay: true }, () => resolve(socket));
      socket.on('error', reject).on('close', () => reject(new Error('closed')));
      signal.addEventListener('abort', () => socket.destroy(), { once: true });
    });
  }

  override async tlsFirst(): Promise<net.Socket> {
    this.socket = await this.dial();
    return this.startTLS().catch((error: NodeJS.ErrnoException | undefined) => {
      throw error === undefined || NO_HANDSHAKE.test(error.code ?? '') ? new GreetsFirst() : error;
    });
  }

  /** The library keeps all bytes until the first line ends, and copies them again for each chunk. */
  override peekInfo(): Promise<unknown> {
    const { socket } = this;
    socket.on('data', () => {
      if (socket.bytesRead > MAX_GREETING_BYTES) socket.destroy(new NatsProblem(OTHER_PROTOCOL));
    });
    // It removes all listeners when it has the line.
    return super.peekInfo();
  }
}

// The library prints what it can't parse to standard output, which is the node's log, and then reads
// no more. So its parser ends the connection instead.
const parse = Object.getOwnPropertyDescriptor(Parser.prototype, 'parse')!.value as NatsParser['parse'];
Parser.prototype.parse = function (this: NatsParser, bytes: Uint8Array): void {
  try {
    parse.call(this, bytes);
  } catch {
    // The transport's own `close` may overtake the end of the login, whose ping timer would then stay.
    ((this.dispatcher as ProtocolHandler).transport as NodeTransport).socket?.destroy(new NatsProblem(OTHER_PROTOCOL));
  }
};

/** A failure that this file has found. Its message may be shown. */
class NatsProblem extends Error {}
/** The server has not answered a TLS handshake at the start of the connection. */
class GreetsFirst extends Error {}

/** The codes of a handshake that has met plain text. Errors of certificates have other codes. */
const NO_HANDSHAKE = /^(?:ERR_SSL_(?:WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)|EPROTO|ECONNRESET|EPIPE)$/;

/** The header with the id takes this much of the server's `max_payload`. */
const HEADER_BYTES = 'NATS/1.0\r\nNats-Msg-Id: \r\n\r\n'.length;
/** A server begins with one line, which names the other servers of its cluster. */
const MAX_GREETING_BYTES = 128 << 10;
/** The sink's own timeout must fire before the library's timeout. */
const LIBRARY_TIMEOUT_MS = 2 * SINK_TIMEOUT_MS;

/** `signal` closes the connection at once, in any state. */
export async function connectNats({ url, subject, token }: NatsSpec, signal: AbortSignal): Promise<NatsConnection> {
  const server = new URL(parseSinkAddress(url)!.origin);
  const options: OwnOptions = {
    own: { host: hostOf(server), port: Number(server.port), signal },
    servers: server.host,
    name: 'cairn',
    ...loginOf(new URL(url), token),
    // A server must not send the node to other addresses, and the feed decides when to try again.
    ignoreClusterUpdates: true,
    reconnect: false,
    resolve: false,
    noAsyncTraces: true,
    timeout: LIBRARY_TIMEOUT_MS,
  };
  setTransportFactory({ factory: () => new AbortableTransport() });
  const connection = await (server.protocol === 'tls:' ? connectWithTls(options) : NatsConnectionImpl.connect(options));
  const client = jetstream(connection, { timeout: LIBRARY_TIMEOUT_MS });
  return {
    get isClosed() {
      return connection.isClosed();
    },
    async publish(id, body) {
      const [bytes, maxBytes] = [body.length + HEADER_BYTES + id.length, connection.info?.max_payload ?? Infinity];
      if (bytes > maxBytes) {
        const advice = `raise it on the server, ${LARGE_BATCH_REMEDY}`;
        throw new NatsProblem(
          `the batch needs ${bytes} bytes, but the NATS server's max_payload is ${maxBytes}; ${advice}`,
        );
      }
      const { stream, seq } = await client.publish(subject, body, { msgID: id });
      // Any subscriber may answer, and the library takes all JSON for a confirmation.
      if (typeof stream !== 'string' || typeof seq !== 'number') throw new NatsProblem(NO_CONFIRMATION);
      // A replicated stream of nats-server 2.10 remembers the id of a message that it has not stored,
      // and answers a retry with `{seq: 0, duplicate: true}`.
      if (seq < 1)
        throw new NatsProblem(
          `JetStream confirmed the batch with the invalid sequence number ${seq}: ${ID_WITHOUT_MESSAGE}`,
        );
    },
  };
}

/**
 * Most servers greet in plain text and then start TLS. A server with `handshake_first` is silent until
 * the handshake, and so looks like a slow one. The handshake is tried first, because it fails at once.
 */
async function connectWithTls(options: OwnOptions): ReturnType<typeof NatsConnectionImpl.connect> {
  try {
    return await NatsConnectionImpl.connect({ ...options, tls: { handshakeFirst: true } });
  } catch (error) {
    if (!(error instanceof GreetsFirst)) throw error;
    return NatsConnectionImpl.connect({ ...options, tls: {} });
  }
}

/** In a URL, a user without a password is a token, as for NATS' own tools. */
function loginOf(url: URL, token: string | undefined): Pick<ConnectionOptions, 'token' | 'user' | 'pass'> {
  const credentials = credentialsOf(url);
  if (credentials === null) return token === undefined ? {} : { token };
  return credentials.password === ''
    ? { token: credentials.user }
    : { user: credentials.user, pass: credentials.password };
}

const OTHER_PROTOCOL = 'the server does not speak the NATS protocol; check the host and the port';
const NO_CONFIRMATION =
  'the reply is not a JetStream confirmation; check that no other subscriber replies on this subject';
const ID_WITHOUT_MESSAGE =
  "the stream knows the batch's id, but has not stored the batch; a retry succeeds after the stream's duplicate window";
const STREAM_ERRORS: Readonly<Record<number, string>> = {
  10_002: 'the account has no room left',
  10_008: 'JetStream is temporarily unavailable',
  10_023: 'the server has no room left',
  10_054: `the batch exceeds the stream's max_msg_size; raise it, ${LARGE_BATCH_REMEDY}`,
  10_077: 'the stream is full, or could not store it',
  10_158: ID_WITHOUT_MESSAGE,
};

/** Says why a batch was not delivered, without any text of the server. */
export function natsProblem(error: unknown, subject: string): string {
  if (error instanceof NatsProblem) return error.message;
  const { name, message, code, cause } = (error ?? {}) as {
    name?: string;
    message?: string;
    code?: unknown;
    cause?: unknown;
  };
  // This is the library's name for "no responders", whatever the cause is.
  if (name === 'JetStreamNotEnabled') {
    const wait = 'if the stream exists, it has no leader now, and the feed continues when it has elected one';
    const create = `enable JetStream and create it: nats stream add --subjects ${subject}`;
    return `no JetStream stream answers for the subject ${subject}; ${wait}. If not, ${create}`;
  }
  if (name === 'JetStreamApiError' && typeof code === 'number')
    return (
      'the batch was rejected with ' +
      `JetStream's error ${code}${code in STREAM_ERRORS ? `: ${STREAM_ERRORS[code]}` : ''}`
    );
  if (error instanceof errors.AuthorizationError || error instanceof errors.UserAuthenticationExpiredError)
    return (
      'the NATS server refuses the token or the credentials; `cairn feed update --nats-token-file` sets a token, ' +
      'and `--to-file` a URL with credentials'
    );
  if (error instanceof errors.PermissionViolationError || cause instanceof errors.PermissionViolationError)
    return `the NATS user lacks the permission to publish to ${subject} or to subscribe to _INBOX.>`;
  if (message === "server does not support 'tls'")
    return 'the NATS server does not offer TLS; turn it on there, or use nats://';
  if (message === 'unexpected response from server') return OTHER_PROTOCOL;
  if (error instanceof SyntaxError) return NO_CONFIRMATION;
  return `the batch was not confirmed: ${networkReason(error) ?? 'the connection was closed'}`;
}
