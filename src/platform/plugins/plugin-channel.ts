// The channel between a node and the process of a plugin: frames over a pipe of their own.
//
// Node's IPC makes one system call for each message, and escapes JSON text once more. Here the
// messages of one loop turn leave in one write, and bodies are copied as they are. Code of a plugin
// that calls `process.send` or writes to its standard output can't disturb this pipe.
//
// A frame is its length (4 bytes), its kind (1 byte) and its fields. Calls and results have fields
// of their own, and all other messages are JSON. Both ends are always of the same build.

import { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import type { Duplex } from 'node:stream';
import { Fifo } from '../../base/fifo.ts';
import { parseJsonText } from '../../base/parse-json.ts';
import type { CallMessage, FromPlugin, ToPlugin } from '../../base/plugin-messages.ts';

type Message = ToPlugin | FromPlugin;

/** The descriptor of the pipe in the plugin's process. */
export const CHANNEL_FD = 3;

const KIND = { json: 1, result: 2, call: 3, jsonCall: 4, bytesCall: 5 } as const;
const LENGTH_BYTES = 4;
/** A frame beyond this is taken for garbage, so that a wrong length can't fill the memory. */
const MAX_FRAME_BYTES = 64 << 20;
const SLAB_BYTES = 64 << 10;
/** Neither a message nor the event loop waits longer than this for handlers that compute. */
const SLICE_MS = 4;

export class PluginChannel<Sent extends Message, Received extends Message> {
  readonly #pipe: Duplex;
  readonly #onMessage: (message: Received) => void;
  /** The frames from `#start` to `#end` wait for the end of the loop turn. Earlier ones are the pipe's. */
  #slab = Buffer.alloc(0);
  #start = 0;
  #end = 0;
  #queuedAtMs = 0;
  #isDeferred = false;
  /** The chunks of an incomplete frame, and the number of bytes that the next parsing attempt needs. */
  #chunks: Buffer[] = [];
  #chunksBytes = 0;
  #neededBytes = 0;

  /** `onClose` gets an error if the other end has sent something that is no frame. */
  constructor(pipe: Duplex, onMessage: (message: Received) => void, onClose: (error?: Error) => void) {
    this.#pipe = pipe;
    this.#onMessage = onMessage;
    let garbage: Error | undefined;
    pipe.on('data', (chunk: Buffer) => {
      garbage ??= this.#receive(chunk);
      if (garbage !== undefined) pipe.destroy();
    });
    // A pipe fails only because the other process has ended, and `close` follows.
    pipe.on('error', () => undefined);
    pipe.on('close', () => onClose(garbage));
  }

  /** The bytes that were sent and that the system has not taken yet. */
  get backlogBytes(): number {
    return this.#pipe.writableLength + this.#end - this.#start;
  }

  /** Copies the message before it returns. Throws, and sends nothing, if it can't become JSON. */
  send(message: Sent): void {
    const nowMs = performance.now();
    if (this.#end === this.#start) this.#queuedAtMs = nowMs;
    this.#encode(message);
    if (nowMs - this.#queuedAtMs > SLICE_MS) this.write();
    else if (!this.#isDeferred) {
      this.#isDeferred = true;
      setImmediate(this.#endTurn);
    }
  }

  /** Hands the waiting frames to the pipe now. */
  write(): void {
    if (this.#end === this.#start) return;
    if (this.#pipe.writable) this.#pipe.write(this.#slab.subarray(this.#start, this.#end));
    this.#start = this.#end;
    if (this.#slab.length > SLAB_BYTES) this.#useSlab(0);
  }

  /** Resolves when the system has taken all that was sent, or the other end is gone. */
  flush(): Promise<void> {
    this.write();
    if (!this.#pipe.writable) return Promise.resolve();
    return new Promise((resolve) => void this.#pipe.write('', () => resolve()));
  }

  /** Sends the waiting frames and nothing more. The channel closes when the other end has read these frames. */
  end(): void {
    this.write();
    this.#pipe.end();
  }

  readonly #endTurn = (): void => {
    this.#isDeferred = false;
    this.write();
  };

  #encode(message: Message): void {
    if (message.type === 'call') this.#encodeCall(message);
    else if (message.type === 'answer' && 'json' in message) this.#frame(KIND.result, message.id, '', message.json);
    else this.#frame(KIND.json, 0, '', JSON.stringify(message));
  }

  #encodeCall({ id, method, path, query, user, token, body }: CallMessage): void {
    const kind = body === null ? KIND.call : typeof body === 'string' ? KIND.jsonCall : KIND.bytesCall;
    this.#frame(kind, id, JSON.stringify([method, path, query, user, token]), body ?? '');
  }

  /** Behind the kind come an id (8 bytes), the length of the head (4 bytes), the head and the body. */
  #frame(kind: number, id: number, head: string, body: string | Uint8Array): void {
    const maxBytes = FIELDS.head + maxBytesOf(head) + (typeof body === 'string' ? maxBytesOf(body) : body.length);
    if (this.#end + maxBytes > this.#slab.length) {
      this.write();
      this.#useSlab(Math.max(SLAB_BYTES, maxBytes));
    }
    const slab = this.#slab;
    const at = this.#end;
    const headBytes = head === '' ? 0 : slab.write(head, at + FIELDS.head);
    const bodyAt = at + FIELDS.head + headBytes;
    if (typeof body !== 'string') slab.set(body, bodyAt);
    this.#end = bodyAt + (typeof body === 'string' ? slab.write(body, bodyAt) : body.length);
    slab.writeUInt32LE(this.#end - at, at);
    slab[at + FIELDS.kind] = kind;
    slab.writeDoubleLE(id, at + FIELDS.id);
    slab.writeUInt32LE(headBytes, at + FIELDS.headBytes);
  }

  #useSlab(bytes: number): void {
    this.#slab = Buffer.allocUnsafeSlow(bytes);
    this.#start = 0;
    this.#end = 0;
  }

  #receive(chunk: Buffer): Error | undefined {
    let bytes = chunk;
    if (this.#chunksBytes > 0) {
      this.#chunks.push(chunk);
      this.#chunksBytes += chunk.length;
      if (this.#chunksBytes < this.#neededBytes) return undefined;
      bytes = Buffer.concat(this.#chunks);
      this.#chunks = [];
    }
    let at = 0;
    this.#neededBytes = LENGTH_BYTES;
    while (bytes.length - at >= LENGTH_BYTES) {
      const length = bytes.readUInt32LE(at);
      if (length < FIELDS.head || length > MAX_FRAME_BYTES) {
        return new Error(
          `a message between the node and a plugin's process has the invalid length ${length}; ` +
            `the limit is ${MAX_FRAME_BYTES} bytes`,
        );
      }
      if (bytes.length - at < length) {
        this.#neededBytes = length;
        break;
      }
      const message = decode(bytes, at, at + length);
      if (message === null) return new Error("the data between the node and a plugin's process is not a valid message");
      this.#onMessage(message as Received);
      at += length;
    }
    this.#chunksBytes = bytes.length - at;
    if (this.#chunksBytes > 0) this.#chunks.push(bytes.subarray(at));
    return undefined;
  }
}

/** Where the fields of a frame begin. */
const FIELDS = { kind: 4, id: 5, headBytes: 13, head: 17 } as const;

/** A short text is not measured, as that costs as much as writing it. */
function maxBytesOf(text: string): number {
  return text.length < 2048 ? 3 * text.length : Buffer.byteLength(text);
}

function decode(bytes: Buffer, at: number, end: number): Message | null {
  const kind = bytes[at + FIELDS.kind];
  const id = bytes.readDoubleLE(at + FIELDS.id);
  const bodyAt = at + FIELDS.head + bytes.readUInt32LE(at + FIELDS.headBytes);
  if (kind === KIND.result) return { type: 'answer', id, json: bytes.toString('utf8', bodyAt, end) };
  try {
    if (kind === KIND.json) return parseJsonText(bytes.toString('utf8', bodyAt, end)) as Message | null;
    const head = parseJsonText(bytes.toString('utf8', at + FIELDS.head, bodyAt)) as CallHead;
    const [method, path, query, user, token] = head;
    let body: CallMessage['body'] = null;
    if (kind === KIND.jsonCall) body = bytes.toString('utf8', bodyAt, end);
    // The bytes are copied, so that `body.buffer` contains only the body.
    if (kind === KIND.bytesCall) body = new Uint8Array(bytes.subarray(bodyAt, end));
    return { type: 'call', id, method, path, query, body, user, token };
  } catch {
    return null;
  }
}

type CallHead = [method: string, path: string, query: string, user: string | null, token: string];

/**
 * Opens the plugin's end of the channel. Messages are dispatched in time slices. If all calls of a batch ran in one
 * loop turn, slow handlers would delay the first responses and the pong.
 */
export function channelToNode(
  onMessage: (message: ToPlugin) => void,
  onClose: () => void,
): PluginChannel<FromPlugin, ToPlugin> {
  const waiting = new Fifo<ToPlugin>();
  const passOn = (): void => {
    const endMs = performance.now() + SLICE_MS;
    while (waiting.length > 0 && performance.now() < endMs) onMessage(waiting.shift()!);
    if (waiting.length > 0) setImmediate(passOn);
  };
  const pipe = new Socket({ fd: CHANNEL_FD, readable: true, writable: true });
  const receive = (message: ToPlugin): void => {
    if (waiting.length === 0) process.nextTick(passOn);
    waiting.push(message);
  };
  const channel = new PluginChannel<FromPlugin, ToPlugin>(pipe, receive, onClose);
  process.on('exit', () => channel.write());
  return channel;
}
