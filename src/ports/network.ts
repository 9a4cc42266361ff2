import type { PooledBuffer } from '../base/pooled-buffer.ts';

/**
 * Byte streams between processes, as `node:net` gives them. Bytes arrive in order, or the
 * connection closes.
 */
export interface Network {
  /** Rejects with a `NetworkError` (for example EADDRINUSE). Port 0 picks a free one. */
  listen(host: string, port: number, onConnection: (connection: Connection) => void): Promise<Listener>;
  /**
   * Resolves when connected; rejects with a `NetworkError` (for example ECONNREFUSED). If a TLS handshake follows,
   * `onAccepted` is called when the other machine has accepted the connection.
   */
  connect(host: string, port: number, onAccepted?: () => void): Promise<Connection>;
}

export interface Listener {
  readonly host: string;
  readonly port: number;
  /** Accepts no more connections; the open ones stay. */
  close(): Promise<void>;
}

/** What the certificate of the other end of a connection proves. */
export interface Certified {
  /** The nodes that the certificate of the other end names. Missing only if it has shown none. */
  readonly certifiedNodes?: readonly string[];
  /** The user whom that certificate names. Missing unless the CA has signed it for exactly one. */
  readonly certifiedUser?: string;
  /** When the certificate expires, by the wall clock. */
  readonly certifiedUntilMs?: number;
  /** The reason why a certificate that was presented gives no `certifiedUser`. */
  readonly certificateProblem?: string;
}

/** In `certifiedNodes`, this stands for every node of the cluster. */
export const ANY_NODE = '*';

export function certifiesNode(certifiedNodes: readonly string[], nodeId: string): boolean {
  return certifiedNodes.includes(nodeId) || certifiedNodes.includes(ANY_NODE);
}

export interface Connection extends Certified {
  /** `host:port` of the other end, for messages. */
  readonly peer: string;
  readonly isEncrypted?: boolean;
  /** Bytes handed to `write` that the system has not taken yet. */
  readonly bufferedBytes: number;
  /** The owner sets it before the current loop turn ends, and may keep the chunks. */
  onData: (chunk: Uint8Array) => void;
  /** Called when the system has taken all buffered bytes. */
  onDrain: () => void;
  /** Called when the other end has sent its last byte. Writing is still possible. */
  onEnd: () => void;
  /** Called once, with the error when the stream broke. No other callback follows. */
  onClose: (error: Error | undefined) => void;
  /**
   * Sends or copies the bytes, so the caller may reuse their memory at once. `isComplete`: the caller has collected all
   * that it has for now, so the bytes may leave within the call. If they all do, no `onDrain` follows. `owner` is a
   * pooled buffer whose whole content is `bytes`. The connection takes it over, and the caller must not use it again.
   */
  write(bytes: Uint8Array, isComplete?: boolean, owner?: PooledBuffer): void;
  /**
   * The bytes that the system has taken, and that the other end has not acknowledged, in a recent sample. 0 if the
   * system does not tell. Null if the first sample is still being taken.
   */
  sendQueueBytes?(): number | null;
  /**
   * Counts `bytes` of a client's requests. Returns true if clients have used up their time in this loop turn. The owner
   * then executes no further request until `proceed` is called.
   */
  tryHold?(bytes: number, proceed: () => void): boolean;
  pause(): void;
  resume(): void;
  /** Sends what is buffered, then closes. */
  end(): void;
  /** Closes at once, dropping what is buffered. */
  destroy(): void;
}

export class NetworkError extends Error {
  override readonly name = 'NetworkError';
  readonly code: string;

  constructor(code: string, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}
