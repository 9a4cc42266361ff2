import { isoTime } from '../../../base/times.js';
import type { VersionView } from '../../../codec/versions.js';
import { namesRevision } from '../request/conditions.js';
import { writeAnswer, type AnswerTarget } from './answer.js';

/**
 * A stored page comes from the address of the node, so BrowserGuard lets it do everything. It may
 * show what somebody has uploaded. So its scripts and forms must not work.
 */
const HARMLESS =
  "\r\nX-Content-Type-Options: nosniff\r\nContent-Security-Policy: script-src 'none'; form-action 'none'";

/**
 * Answers a GET or HEAD with the stored bytes, which are never parsed. `keyJson` is the key as JSON
 * text, `staleness` a header or ''. `isRaw`: the value alone, also if it is JSON. Must run inside
 * the route handler or a cork.
 */
export function writeVersion(
  target: AnswerTarget,
  keyJson: string,
  version: VersionView,
  ifNoneMatch: string,
  staleness: string,
  isRaw = false,
): void {
  const { context, partition } = target;
  const revision = version.revision;
  if (ifNoneMatch !== '' && namesRevision(ifNoneMatch, revision)) {
    writeAnswer(target, 304, `${context.jsonHead(partition)}${revision}"${staleness}`, '');
    return;
  }
  const writer = context.writer;
  writer.reset();
  if (version.contentType !== '' || isRaw) {
    const expiry = version.expiresAtMs === 0 ? '' : `\r\nX-Cairn-Expires-At: ${isoTime(version.expiresAtMs)}`;
    writer.bytes(version.bytes, version.start, version.length);
    writeAnswer(
      target,
      200,
      `${version.contentType || 'application/json'}${context.dataHeaders(partition)}${HARMLESS}${expiry}${staleness}\r\nETag: "${revision}"`,
      writer.view(),
    );
    return;
  }
  writer.ascii('{"key":');
  writer.utf8(keyJson);
  writer.ascii(',"value":');
  writer.bytes(version.bytes, version.start, version.length);
  writer.ascii(',"revision":');
  writer.integer(revision);
  if (version.expiresAtMs !== 0) writer.ascii(`,"expiresAt":"${isoTime(version.expiresAtMs)}"`);
  writer.ascii('}');
  writeAnswer(target, 200, `${context.jsonHead(partition)}${revision}"${staleness}`, writer.view());
}
