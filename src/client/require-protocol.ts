import type { Channel } from './connection/channel.js';
import { ClientError } from './errors.js';

/** Throws `not_implemented` if the node speaks a protocol below `minor`. Such a node may ignore what it does not know. */
export function requireProtocol({ endpoint, server }: Channel, minor: number, what: string): void {
  if ((server.versionMinor ?? 0) >= minor) return;
  const found = `it speaks protocol ${server.versionMajor}.${server.versionMinor ?? 0}`;
  const remedy = 'start every node with this release, then run `cairn cluster upgrade`';
  throw new ClientError(
    'not_implemented',
    `${endpoint}: this node is too old for ${what} (${found}); ${remedy}`,
    'refused',
  );
}

/** Whether a request was not executed because its node is too old, so that the caller may send an older form. */
export function isTooOld(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'not_implemented' && error.outcome === 'refused';
}
