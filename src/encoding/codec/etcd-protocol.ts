// Encodes and decodes the messages of proto/etcd.proto. The generated code is loaded with the first message, so a node
// that never sees the etcd API does not load it.

import { createRequire } from 'node:module';
import protobuf from 'protobufjs/minimal.js';
import { CairnError } from '../../base/errors.ts';
import type { EtcdMessages } from './etcd-messages.ts';

export type MessageName = keyof EtcdMessages;

/** A message in which every field may be left out. */
export type Fields<T> = T extends Uint8Array ? T : { readonly [Name in keyof T]?: Fields<T[Name]> };

interface GeneratedType {
  encode(message: unknown, writer?: protobuf.Writer): protobuf.Writer;
  decode(reader: protobuf.Reader): unknown;
}

type GeneratedTypes = Readonly<Record<MessageName, GeneratedType>>;

/** Each field of a request takes time and memory before the request can be checked. */
export const MAX_REQUEST_FIELDS = 50_000;
const TWO_32 = 0x1_0000_0000;

const MAX_REUSED_BYTES = 4 << 20;

let generated: GeneratedTypes | null = null;
let spareWriter: protobuf.Writer | undefined;

function typeOf(name: MessageName): GeneratedType {
  generated ??= (createRequire(import.meta.url)('./generated/etcd.cjs') as { etcdserverpb: GeneratedTypes })
    .etcdserverpb;
  return generated[name];
}

/** The base class returns a `Long` for 64 bits. The generated code stores whatever its reader returns. */
class EtcdReader extends protobuf.Reader {
  #fieldsLeft: number;

  constructor(bytes: Uint8Array, maxFields: number) {
    super(bytes);
    this.discardUnknown = true;
    this.#fieldsLeft = maxFields;
  }

  override tag(): number {
    if (--this.#fieldsLeft < 0) throw new RangeError(`it has more than ${MAX_REQUEST_FIELDS} fields`);
    return super.tag();
  }

  /** No revision, version or count reaches 2^53, so a clamped number compares like the original. */
  override int64(): never {
    const { low, high } = super.int64();
    const value = high * TWO_32 + (low >>> 0);
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER)) as never;
  }

  override uint64(): never {
    const { low, high } = super.uint64();
    return ((BigInt(high >>> 0) << 32n) | BigInt(low >>> 0)) as never;
  }
}

export function encodeEtcd<Name extends MessageName>(name: Name, message: Fields<EtcdMessages[Name]>): Uint8Array {
  // The result is a view of the writer's buffer, which saves a copy.
  return typeOf(name).encode(message).finish(true);
}

/**
 * Like `encodeEtcd`, but the next call overwrites the result. A new writer grows by doubling, and for the pages of a list
 * these discarded buffers would keep the garbage collector busy.
 */
export function encodeEtcdView<Name extends MessageName>(name: Name, message: Fields<EtcdMessages[Name]>): Uint8Array {
  const reused = spareWriter?.reset();
  spareWriter = undefined;
  const writer = typeOf(name).encode(message, reused);
  if (writer.len <= MAX_REUSED_BYTES) spareWriter = writer;
  return writer.finish(true);
}

/** Returns a copy of the message in which each missing field has its default value. */
export function withDefaults<Name extends MessageName>(
  name: Name,
  fields: Fields<EtcdMessages[Name]>,
): EtcdMessages[Name] {
  return decodeEtcd(name, encodeEtcd(name, fields));
}

/** Throws `protocol_error`. */
export function decodeEtcd<Name extends MessageName>(name: Name, bytes: Uint8Array): EtcdMessages[Name] {
  const type = typeOf(name);
  const isRequest = name.endsWith('Request') || name === 'EtcdWrite';
  try {
    return type.decode(new EtcdReader(bytes, isRequest ? MAX_REQUEST_FIELDS : Infinity)) as EtcdMessages[Name];
  } catch (error) {
    throw new CairnError('protocol_error', `the message is not a valid ${name}: ${(error as Error).message}`, {
      cause: error,
    });
  }
}
