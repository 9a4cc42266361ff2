/**
 * Keys, values, names and the errors of a node are written by others. On a terminal, their control
 * characters could change the screen, the title or the clipboard, or reorder the text. So all that
 * a command writes to a terminal passes this guard, which shows such characters as `\u001b`. In
 * JSON that stands for the same text. Pipes and files get the bytes as they are.
 *
 * The command's own sequences, such as colours, pass because they have a secret in place of ESC.
 */
import { randomUUID } from 'node:crypto';

export type Stream = NodeJS.WritableStream & { readonly isTTY?: boolean };

const ESC = '\x1b';
const OWN_ESC = randomUUID();
/** Tabs and the ends of lines are harmless. */
const HARMFUL = /(?![\t\n]|\r\n)[\p{Cc}\p{Bidi_Control}]/gu;
const UNGUARDED = new WeakMap<Stream, Stream>();

export function harmless(text: string): string {
  return text.replaceAll(HARMFUL, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Text that has the effect of an escape sequence when it is written to this stream. */
export function ownSequence(stream: Stream, sequence: string): string {
  return UNGUARDED.has(stream) ? sequence.replaceAll(ESC, OWN_ESC) : sequence;
}

/**
 * What the stream would make of this text, for output that is written to its descriptor directly.
 */
export function asWrittenTo(stream: Stream, text: string): string {
  return UNGUARDED.has(stream) ? cleaned(text) : text;
}

/**
 * Returns the real stream, for a library that moves the cursor and prints nothing that others
 * wrote.
 */
export function unguarded(stream: Stream): Stream {
  return UNGUARDED.get(stream) ?? stream;
}

function cleaned(text: string): string {
  return harmless(text).replaceAll(OWN_ESC, ESC);
}

export function guard(stream: Stream): Stream {
  if (stream.isTTY !== true) return stream;
  const write = (data: string | Uint8Array, ...rest: never[]): boolean => {
    // Bytes that are not UTF-8 are replaced here: some terminals take them as controls.
    const text = typeof data === 'string' ? data : Buffer.from(data).toString('utf8');
    return stream.write(cleaned(text), ...rest);
  };
  const guarded = new Proxy(stream, {
    get(target, name) {
      const member: unknown = name === 'write' ? write : Reflect.get(target, name);
      return typeof member === 'function' ? (member.bind(target) as unknown) : member;
    },
  });
  UNGUARDED.set(guarded, stream);
  return guarded;
}
