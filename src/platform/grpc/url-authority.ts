// A workaround for etcd's Go client 3.4. For a maintenance call without TLS, that client opens a new connection and
// sends the whole endpoint, `http://HOST:PORT`, as `:authority`. `node:http2` always resets such a stream.
//
// The header can only be repaired before `node:http2` takes over the socket. But the client sends no call until it has
// the server's SETTINGS. So this file sends an extra SETTINGS frame, removes the acknowledgement that nghttp2 would not
// expect, and repairs the first call. All later bytes go directly to `node:http2`.

import { constants, getPackedSettings } from 'node:http2';
import type { Socket } from 'node:net';
import type { GrpcLimits } from './limits.ts';

/** A frame begins with its length (3 bytes), type, flags and stream id (4 bytes). */
const FRAME_HEADER_BYTES = 9;
const HEADERS_TYPE = 1;
const EMPTY_SETTINGS = Buffer.from('000000040000000000', 'hex');
const SETTINGS_ACK = Buffer.from('000000040100000000', 'hex');
/** The Go client sends exactly these bytes, and then waits. */
export const GO_PREFACE: Buffer = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), EMPTY_SETTINGS]);

/** HPACK for `:method: POST`, `:scheme: http` and the name `:path`. */
const FIELDS_BEFORE_PATH = Buffer.from('838645', 'hex');
const AUTHORITY_NAME = 0x41;
/** The first byte of an HPACK string has this flag and the length. A longer length continues in further bytes. */
const HUFFMAN_FLAG = 0x80;
const MAX_SHORT_LENGTH = 126;
/**
 * The Huffman codes of `http://` and `http:--`, without their common last bit. Both texts have the same length, encoded
 * and decoded, so the frame keeps its size and the HPACK tables of both sides stay in step.
 */
const URL_START = Buffer.from('9d29aee30c', 'hex');
const VALID_START = Buffer.from('9d29aee2cb', 'hex');

/** Continues a connection that has sent `GO_PREFACE`. `handOver` gets all bytes that `node:http2` must read first. */
export function repairFirstCall(socket: Socket, limits: GrpcLimits, handOver: (first: Buffer) => void): void {
  let frames = Buffer.alloc(0);
  /** The end of the complete frames. */
  let position = 0;
  let isAcknowledged = false;
  let timer = setTimeout(() => socket.destroy(), limits.prefaceTimeoutMs);
  const cancelTimer = (): void => clearTimeout(timer);
  const finish = (): void => {
    cancelTimer();
    socket.off('data', read).off('close', cancelTimer);
    handOver(Buffer.concat([GO_PREFACE, frames]));
  };
  const read = (chunk: Buffer): void => {
    frames = Buffer.concat([frames, chunk]);
    for (let frame = frameAt(frames, position); frame !== null; frame = frameAt(frames, position)) {
      if (!isAcknowledged && frame.equals(SETTINGS_ACK)) {
        isAcknowledged = true;
        frames = Buffer.concat([frames.subarray(0, position), frames.subarray(position + frame.length)]);
        cancelTimer();
        timer = setTimeout(finish, limits.firstCallTimeoutMs);
      } else {
        if (position === 0) repairAuthority(frame);
        position += frame.length;
      }
    }
    // Any frame ends the wait for a call, because the client may need a response to that frame.
    if (isAcknowledged && position > 0) finish();
    else if (frames.length > limits.maxHandshakeBytes) socket.off('data', read).destroy();
  };
  socket.on('data', read).on('close', cancelTimer).write(settingsFrame(limits));
}

/** These settings only restrict the client. A larger window must wait until nghttp2 announces that window. */
function settingsFrame(limits: GrpcLimits): Buffer {
  const settings = { maxConcurrentStreams: limits.maxCallsOfConnection, maxHeaderListSize: limits.maxHeaderBytes };
  const frame = Buffer.concat([EMPTY_SETTINGS, getPackedSettings(settings)]);
  frame.writeUIntBE(frame.length - FRAME_HEADER_BYTES, 0, 3);
  return frame;
}

/** Returns null if the frame is incomplete. */
function frameAt(bytes: Buffer, start: number): Buffer | null {
  if (bytes.length < start + FRAME_HEADER_BYTES) return null;
  const end = start + FRAME_HEADER_BYTES + bytes.readUIntBE(start, 3);
  return end <= bytes.length ? bytes.subarray(start, end) : null;
}

/** Changes the frame only if its fields have the order and the encoding that the Go client uses. */
function repairAuthority(frame: Buffer): void {
  if (frame[3] !== HEADERS_TYPE || frame[4] !== constants.NGHTTP2_FLAG_END_HEADERS) return;
  const pathStart = FRAME_HEADER_BYTES + FIELDS_BEFORE_PATH.length;
  if (!frame.subarray(FRAME_HEADER_BYTES, pathStart).equals(FIELDS_BEFORE_PATH)) return;
  const path = huffmanStringAt(frame, pathStart);
  if (path === null) return;
  const pathEnd = pathStart + 1 + path.length;
  const authority = frame[pathEnd] === AUTHORITY_NAME ? huffmanStringAt(frame, pathEnd + 1) : null;
  if (authority?.subarray(0, URL_START.length).equals(URL_START) === true) authority.set(VALID_START);
}

/** Returns a view of the encoded bytes, or null for a long string or a string without Huffman coding. */
function huffmanStringAt(frame: Buffer, start: number): Buffer | null {
  const length = (frame[start] ?? 0) - HUFFMAN_FLAG;
  return length >= 0 && length <= MAX_SHORT_LENGTH ? frame.subarray(start + 1, start + 1 + length) : null;
}
