import { isIP, type Server, type Socket } from 'node:net';
import tls from 'node:tls';
import type { Credentials } from './certificates.ts';

const HANDSHAKE_MS = 10_000;
/**
 * A record of TLS with the fatal alert access_denied (RFC 8446, section 6), which a handshake never
 * ends with here.
 */
const ACCESS_DENIED = Uint8Array.of(21, 3, 3, 0, 2, 2, 49);
const NODE_IS_ALONE =
  'that node runs alone, without a certificate for a cluster: it needs --tls-ca and a --tls-cert from `cairn cert node`; see its log';

/** How connections are encrypted. */
export interface NetworkTls {
  /**
   * Asked for each connection, as files may be replaced. Without it, this end shows no certificate.
   */
  readonly credentials: () => Partial<Credentials>;
  /** Both ends show a certificate that the CA has signed. The name of the host does not matter. */
  readonly isMutual: boolean;
  /**
   * As a server: asks clients for a certificate that names a user, and also takes those without
   * one. `credentials` must have the CA, as without it Node.js trusts every public one.
   */
  readonly asksForUser?: boolean;
  /** This end also takes connections without TLS, and makes one if the other end speaks no TLS. */
  readonly isOptional?: boolean;
  /** Called when a connection fails because one end has rejected the certificate of the other end. */
  readonly onRefused?: (address: string, reason: string) => void;
  /** A server asks this for each connection. True: nobody may connect at the moment. */
  readonly isClosed?: () => boolean;
  readonly onTurnedAway?: (address: string) => void;
  /** The name that a client expects in the certificate of the server. Default: the host. */
  readonly serverName?: string;
  /** The protocols that a server offers with ALPN, the preferred protocol first. */
  readonly protocols?: string[];
}

/** Passes the sockets of a server on, after their handshakes. */
export function secureServer(options: NetworkTls, onSocket: (socket: Socket) => void): (socket: Socket) => void {
  const accept = handshakes(options, onSocket);
  return (socket) => (options.isClosed?.() === true ? turnAway(socket, options) : accept(socket));
}

/** Answers the first bytes with an alert, so that the other end can say why. */
function turnAway(socket: Socket, { onTurnedAway }: NetworkTls): void {
  const destroy = (): void => void socket.destroy();
  socket.on('error', destroy).on('end', destroy).setTimeout(HANDSHAKE_MS, destroy);
  socket.once('data', (first: Buffer) => {
    onTurnedAway?.(socket.remoteAddress ?? 'unknown');
    if (beginsTls(first)) socket.end(ACCESS_DENIED, destroy);
    else destroy();
  });
}

function handshakes(
  { credentials, isMutual, asksForUser = false, isOptional = false, onRefused, protocols }: NetworkTls,
  onSocket: (socket: Socket) => void,
): (socket: Socket) => void {
  let current = credentials();
  const options = {
    requestCert: isMutual || asksForUser,
    rejectUnauthorized: isMutual,
    handshakeTimeout: HANDSHAKE_MS,
    ...(protocols && { ALPNProtocols: protocols }),
  };
  // It never listens: it only does the handshakes.
  const server: tls.Server = tls.createServer({ ...options, ...current, minVersion: 'TLSv1.2' }, onSocket);
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
    const { authorizationError, remoteAddress = 'unknown' } = socket;
    socket.destroy();
    // Why the certificate was refused. The error says only that the connection ended.
    const reason = authorizationError?.toString();
    // A port check closes its connection at once, and is not worth a report.
    if (reason === undefined && error.code === 'ECONNRESET') return;
    onRefused?.(remoteAddress, reason ?? tlsReasonOf(error));
  });
  const secure = (socket: Socket): void => {
    const latest = credentials();
    if (latest !== current) server.setSecureContext({ ...latest, minVersion: 'TLSv1.2' });
    current = latest;
    (server as Server).emit('connection', socket);
  };
  if (!isOptional) return secure;
  return (socket) => {
    const ignore = (): void => undefined;
    socket.on('error', ignore);
    const timer = setTimeout(() => socket.destroy(), HANDSHAKE_MS);
    socket.once('close', () => clearTimeout(timer));
    socket.once('data', (first: Buffer) => {
      clearTimeout(timer);
      socket.pause();
      socket.off('error', ignore);
      socket.unshift(first);
      if (beginsTls(first)) secure(socket);
      else onSocket(socket);
    });
  };
}

/** Returns the reason why the credentials are unusable, or null. */
export function problemOfCredentials(credentials: Partial<Credentials>): string | null {
  try {
    tls.createSecureContext(credentials);
    return null;
  } catch (error) {
    return tlsReasonOf(error as Error);
  }
}

/** The library puts the name of its function and its file into the message. */
export function tlsReasonOf(error: Error): string {
  return (error as { reason?: string }).reason ?? error.message;
}

/**
 * TLS begins with a record of type 22 and the version 3.1 or 3.3. A hello without TLS begins with
 * its length, whose third byte is 0.
 */
function beginsTls(first: Uint8Array): boolean {
  return first[0] === 22 && first[1] === 3 && first[2] !== 0;
}

/** A TLS connection over a socket that is connected. */
export function secureClient(
  { credentials, isMutual, serverName }: NetworkTls,
  socket: Socket,
  host: string,
): tls.TLSSocket {
  const name = serverName ?? host;
  const secured = tls.connect({
    socket,
    ...credentials(),
    minVersion: 'TLSv1.2',
    ...(isIP(name) === 0 ? { servername: name } : {}),
    // Nodes say in their hello who they are, and that is compared with the certificate.
    ...(isMutual ? { checkServerIdentity: () => undefined } : { host: name }),
  });
  // This listener is the first, so the others get the explanation.
  return secured.on('error', (error: Error) => {
    if (isMutual && error.message.includes('alert access denied'))
      Object.assign(error, { message: NODE_IS_ALONE, reason: NODE_IS_ALONE });
  });
}
