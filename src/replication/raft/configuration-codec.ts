import { CorruptionError } from '../../base/errors.ts';
import { VarintReader, varintBytes, writeVarint } from '../../encoding/codec/varint.ts';
import { Configuration, type Member } from './configuration.ts';

/**
 * The payload of a configuration entry. It holds the whole configuration, so that no earlier entry
 * is needed.
 *
 *   format varint (2), joint varint (0 or 1), member count varint, then per member:
 *   id varint, role varint (0 none, 1 learner, 2 voter; +4 when it votes in the outgoing half),
 *   node id length varint, node id UTF-8, incarnation length varint, incarnation UTF-8
 *
 * Format 1 had no incarnations. It is still read: all its members have the incarnation ''.
 */
const FORMAT = 2;
const ROLES: readonly Member['incoming'][] = ['none', 'learner', 'voter'];
const OUTGOING = 4;
const MAX_MEMBERS = 1024;

export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const directories = configuration.members.map(({ nodeId, incarnation }) =>
    [nodeId, incarnation].map((text) => new TextEncoder().encode(text)),
  );
  let length = varintBytes(configuration.members.length) + 2;
  for (const [i, { id }] of configuration.members.entries()) {
    length += varintBytes(id) + 1;
    for (const text of directories[i]!) length += varintBytes(text.length) + text.length;
  }
  const bytes = new Uint8Array(length);
  let at = writeVarint(bytes, 0, FORMAT);
  at = writeVarint(bytes, at, configuration.joint ? 1 : 0);
  at = writeVarint(bytes, at, configuration.members.length);
  for (const [i, { id, incoming, outgoing }] of configuration.members.entries()) {
    at = writeVarint(bytes, at, id);
    at = writeVarint(bytes, at, ROLES.indexOf(incoming) + (outgoing ? OUTGOING : 0));
    for (const text of directories[i]!) {
      at = writeVarint(bytes, at, text.length);
      bytes.set(text, at);
      at += text.length;
    }
  }
  return bytes;
}

/** Throws CorruptionError if the bytes are not a valid configuration. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const reader = new VarintReader(bytes, 0, bytes.length, 'configuration entry');
  const format = reader.varint();
  if (format !== FORMAT && format !== 1) throw malformed(`format 1 or ${FORMAT}`, `format ${format}`);
  const joint = reader.varint();
  const count = reader.varint();
  if (joint > 1 || count > MAX_MEMBERS) throw malformed(`at most ${MAX_MEMBERS} members`, `${count}`);
  const members: Member[] = [];
  for (let i = 0; i < count; i++) {
    const id = reader.varint();
    const role = reader.varint();
    const incoming = ROLES[role % OUTGOING];
    if (incoming === undefined || role >= 2 * OUTGOING) throw malformed('a role', `${role}`);
    const nodeId = readText(reader);
    const incarnation = format === 1 ? '' : readText(reader);
    members.push({ id, nodeId, incarnation, incoming, outgoing: role >= OUTGOING });
  }
  if (reader.at !== bytes.length) throw malformed('the end', `${bytes.length - reader.at} more bytes`);
  return new Configuration(members, joint === 1);
}

function readText(reader: VarintReader): string {
  const length = reader.varint();
  const start = reader.skip(length);
  return new TextDecoder().decode(reader.bytes.slice(start, start + length));
}

function malformed(expected: string, found: string): CorruptionError {
  return new CorruptionError('configuration entry', expected, found);
}
