import { isUtf8 } from 'node:buffer';
import { copyBytes } from '../../../base/bytes.ts';
import { Literal, type ByteWriter } from './byte-writer.ts';
import type { ItemView, PastVersion, VersionView } from '../versions.ts';
import { isoTime } from '../../../base/times.ts';
import { viewOf } from '../versions.ts';

const KEY = new Literal('{"key":"');
const VALUE = new Literal('"value":');
const KEY_END_AND_VALUE = new Literal('","value":');
const REVISION = new Literal(',"revision":');
const QUOTE = 0x22;
const CLOSING_BRACE = 0x7d;

/** Where the key's text begins within an item. */
export const LIST_ITEM_KEY_OFFSET: number = KEY.length;

/** `"value":...,"revision":n[,"expiresAt":...]`; a raw value as `"valueBase64","contentType"`. */
export function writeVersionMembers(writer: ByteWriter, version: VersionView): void {
  writeValueMembers(writer, version);
  writeRevisionMembers(writer, version);
}

export function writeValueMembers(writer: ByteWriter, { bytes, start, length, contentType }: VersionView): void {
  if (contentType === '') {
    writer.literal(VALUE);
    writer.bytes(bytes, start, length);
  } else {
    writer.ascii('"valueBase64":"');
    writer.base64(bytes, start, length);
    writer.ascii(`","contentType":${JSON.stringify(contentType)}`);
  }
}

/** One of the versions of a key, as an object. */
export function writePastVersion(writer: ByteWriter, { deleted, expired, ...version }: PastVersion): void {
  writer.ascii('{');
  if (deleted) {
    writer.ascii('"revision":');
    writer.integer(version.revision);
    writer.ascii(',"deleted":true}');
    return;
  }
  writeVersionMembers(writer, viewOf(version));
  writer.ascii(expired ? ',"expired":true}' : '}');
}

/** One item of a range, as an object. Returns true if the key's bytes stand unchanged at LIST_ITEM_KEY_OFFSET. */
export function writeListItem(writer: ByteWriter, item: ItemView, keysOnly: boolean): boolean {
  const start = writer.length;
  writer.literal(KEY);
  const isPlain = writer.plain(item.key, item.keyStart, item.keyLength);
  if (isPlain && !keysOnly && item.contentType === '') {
    writer.literal(KEY_END_AND_VALUE);
    writer.bytes(item.bytes, item.start, item.length);
  } else {
    if (isPlain) writer.byte(QUOTE);
    else {
      writer.length = start;
      writeOddKey(writer, copyOf(item.key, item.keyStart, item.keyLength));
    }
    if (!keysOnly) {
      writer.ascii(',');
      writeValueMembers(writer, item);
    }
  }
  writeRevisionMembers(writer, item);
  writer.byte(CLOSING_BRACE);
  return isPlain;
}

/** The common prefix of a group of keys: `{"prefix"}`, or `{"prefixBase64"}` if the prefix is not UTF-8. */
export function groupObject(group: Uint8Array): string {
  const bytes = Buffer.from(group.buffer, group.byteOffset, group.length);
  return isUtf8(bytes)
    ? `{"prefix":${JSON.stringify(bytes.toString())}}`
    : `{"prefixBase64":"${bytes.toString('base64')}"}`;
}

/** Encodes a group for a list of prefixes: as a string, or as an object if it is not UTF-8. */
export function groupElement(group: Uint8Array): string {
  const object = groupObject(group);
  return object.startsWith('{"prefix":') ? object.slice('{"prefix":'.length, -1) : object;
}

/** Writes a key that needs escapes in JSON, or that is not UTF-8. */
function writeOddKey(writer: ByteWriter, key: Buffer): void {
  if (isUtf8(key)) writer.utf8(`{"key":${JSON.stringify(key.toString())}`);
  else writer.ascii(`{"keyBase64":"${key.toString('base64')}"`);
}

function writeRevisionMembers(writer: ByteWriter, version: VersionView): void {
  writer.literal(REVISION);
  writer.integer(version.revision);
  if (version.expiresAtMs !== 0) writer.ascii(`,"expiresAt":"${isoTime(version.expiresAtMs)}"`);
}

function copyOf(bytes: Uint8Array, start: number, length: number): Buffer {
  return Buffer.from(copyBytes(bytes, start, length).buffer);
}
