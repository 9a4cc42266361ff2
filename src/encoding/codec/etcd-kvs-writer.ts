// The generated encoder needs all keys of a list as objects, and grows one buffer by doubling. A list would then take
// several times its size. This writer copies each key once, from the table's block into the bytes that are sent.

import { copyShared } from '../../base/shared-copy.ts';
import type { KeyValue } from './etcd-messages.ts';
import { bytesFieldBytes, varintFieldBytes, writeVarintField } from './varint.ts';

/** The protobuf tags of `RangeResponse.kvs`, and of the fields of a KeyValue. */
const TAGS = { kvs: 0x12, key: 0x0a, createRevision: 0x10, modRevision: 0x18, version: 0x20, value: 0x2a, lease: 0x30 };
const MIN_SLAB_BYTES = 2 << 10;
/** Slabs grow quickly to this size, and a chunk ends after this size. */
const CHUNK_BYTES = 256 << 10;
/** Later slabs are this share of the list, because malloc returns only large allocations to the system. */
const SLAB_SHARE = 1 / 8;
const MAX_SLAB_BYTES = 4 << 20;
/** A larger field that does not fit into the slab gets its own memory, so that little of a slab stays unused. */
const SMALL_FIELD_SHARE = 1 / 8;
const NO_BYTES: Uint8Array = new Uint8Array(0);

/** Encodes the `kvs` of a RangeResponse, in chunks of whole fields. */
export class KvsWriter {
  encodedBytes = 0;
  allocatedBytes = 0;
  readonly #mayAllocate: (bytes: number) => boolean;
  readonly #chunks: Uint8Array[] = [];
  #slab = NO_BYTES;
  /** The part of the slab that is written, but is not a chunk yet. */
  #start = 0;
  #end = 0;

  constructor(mayAllocate: (bytes: number) => boolean) {
    this.#mayAllocate = mayAllocate;
  }

  /** Returns false and writes nothing if `mayAllocate` refuses. */
  write(found: KeyValue, withValue: boolean): boolean {
    const value = withValue ? found.value : NO_BYTES;
    const length = messageBytes(found, value);
    const fieldBytes = varintFieldBytes(length) + length;
    if (this.#end + fieldBytes > this.#slab.length) {
      const maxSlabBytes = Math.min(Math.max(CHUNK_BYTES, Math.floor(SLAB_SHARE * this.encodedBytes)), MAX_SLAB_BYTES);
      const isSmall = fieldBytes <= SMALL_FIELD_SHARE * maxSlabBytes;
      const slabBytes = Math.min(Math.max(MIN_SLAB_BYTES, fieldBytes, 2 * this.encodedBytes), maxSlabBytes);
      const memory = this.#allocate(isSmall ? slabBytes : fieldBytes);
      if (memory === null) return false;
      this.#endChunk();
      if (!isSmall) {
        this.encodedBytes += writeField(memory, 0, length, found, value);
        this.#chunks.push(memory);
        return true;
      }
      this.#slab = memory;
      this.#start = this.#end = 0;
    }
    this.#end = writeField(this.#slab, this.#end, length, found, value);
    this.encodedBytes += fieldBytes;
    if (this.#end - this.#start >= CHUNK_BYTES) this.#endChunk();
    return true;
  }

  finish(): readonly Uint8Array[] {
    this.#endChunk();
    return this.#chunks;
  }

  #allocate(bytes: number): Uint8Array | null {
    if (!this.#mayAllocate(bytes)) return null;
    this.allocatedBytes += bytes;
    return Buffer.allocUnsafe(bytes);
  }

  #endChunk(): void {
    if (this.#end > this.#start) this.#chunks.push(this.#slab.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }
}

function messageBytes({ key, createRevision, modRevision, version, lease }: KeyValue, value: Uint8Array): number {
  const numbers = varintFieldBytes(createRevision) + varintFieldBytes(modRevision) + varintFieldBytes(version);
  const leaseBytes = lease === 0n ? 0 : 1 + Math.ceil(lease.toString(2).length / 7);
  return bytesFieldBytes(key.length) + numbers + bytesFieldBytes(value.length) + leaseBytes;
}

/** This function and the following ones return the offset after the written bytes. */
function writeField(target: Uint8Array, offset: number, length: number, found: KeyValue, value: Uint8Array): number {
  let at = writeVarintField(target, offset, TAGS.kvs, length);
  at = writeBytes(target, at, TAGS.key, found.key);
  at = writeVarintField(target, at, TAGS.createRevision, found.createRevision);
  at = writeVarintField(target, at, TAGS.modRevision, found.modRevision);
  at = writeVarintField(target, at, TAGS.version, found.version);
  at = writeBytes(target, at, TAGS.value, value);
  if (found.lease !== 0n) target[at++] = TAGS.lease;
  for (let rest = found.lease; rest > 0n; rest >>= 7n) target[at++] = Number(rest & 0x7fn) | (rest > 0x7fn ? 0x80 : 0);
  return at;
}

function writeBytes(target: Uint8Array, offset: number, tag: number, bytes: Uint8Array): number {
  const at = writeVarintField(target, offset, tag, bytes.length);
  copyShared(target, at, bytes);
  return at + bytes.length;
}
