import { isoTime } from '../../../../base/times.ts';
import type { ByteWriter } from '../../../../encoding/codec/items/byte-writer.ts';
import type { VersionView } from '../../../../encoding/codec/versions.ts';
import { namesRevision } from '../request/conditions.ts';
import { stalenessHeader } from '../request/query.ts';
import { writeAnswer, writeRevisionAnswer, type AnswerTarget } from './answer.ts';
import { NOT_STALE } from './revision-head.ts';

/**
 * A stored HTML page is served from the node's own origin, so BrowserGuard would allow all its requests. The page may
 * be an untrusted upload, so its scripts and forms are disabled.
 */
const HARMLESS =
  "\r\nX-Content-Type-Options: nosniff\r\nContent-Security-Policy: script-src 'none'; form-action 'none'";

/** A key in UTF-8: `bytes[0 .. length)`. */
export interface KeyBytes {
  readonly bytes: Uint8Array;
  readonly length: number;
}

export function keyTextOf({ bytes, length }: KeyBytes): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, length).toString();
}

/** Begins the body of an answer about a key. Most keys need no escapes, and are copied as bytes. */
export function beginWithKey(writer: ByteWriter, bytes: Uint8Array, length: number): void {
  writer.reset();
  writer.ascii('{"key":"');
  if (writer.plain(bytes, 0, length)) {
    writer.ascii('"');
    return;
  }
  writer.reset();
  writer.utf8(`{"key":${JSON.stringify(keyTextOf({ bytes, length }))}`);
}

/**
 * Answers a GET or HEAD with the stored bytes, which are never parsed. `stalenessMs` may be
 * `NOT_STALE`. `isRaw`: the value alone, also if it is JSON. Must run inside
 * the route handler or a cork.
 */
export function writeVersion(
  target: AnswerTarget,
  key: KeyBytes,
  version: VersionView,
  ifNoneMatch: string,
  stalenessMs: number,
  isRaw = false,
): void {
  const { context, partition } = target;
  const revision = version.revision;
  const isKnown = ifNoneMatch !== '' && namesRevision(ifNoneMatch, revision);
  const writer = context.writer;
  // A cache copies the headers of a 304 to its entry, so they are those of the 200.
  if (version.contentType !== '' || isRaw) {
    writer.reset();
    const staleness = stalenessHeader(stalenessMs !== NOT_STALE, stalenessMs);
    const expiry = version.expiresAtMs === 0 ? '' : `\r\nX-Cairn-Expires-At: ${isoTime(version.expiresAtMs)}`;
    if (!isKnown) writer.bytes(version.bytes, version.start, version.length);
    writeAnswer(
      target,
      isKnown ? 304 : 200,
      `${version.contentType || 'application/json'}${context.dataHeaders(partition)}${HARMLESS}${expiry}${staleness}\r\nETag: "${revision}"`,
      writer.view(),
      version.contentType === '' ? 'never' : 'revalidated',
    );
    return;
  }
  if (isKnown) {
    const staleness = stalenessHeader(stalenessMs !== NOT_STALE, stalenessMs);
    writeAnswer(target, 304, `${context.jsonHead(partition)}${revision}"${staleness}`, '');
    return;
  }
  beginWithKey(writer, key.bytes, key.length);
  writer.ascii(',"value":');
  writer.bytes(version.bytes, version.start, version.length);
  writer.ascii(',"revision":');
  writer.integer(revision);
  if (version.expiresAtMs !== 0) writer.ascii(`,"expiresAt":"${isoTime(version.expiresAtMs)}"`);
  writer.ascii('}');
  writeRevisionAnswer(target, revision, stalenessMs);
}
