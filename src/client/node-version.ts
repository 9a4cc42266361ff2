import type { Channel } from './connection/channel.ts';
import { ClientError } from './errors.ts';

/** The minor version of the protocol that has updates, appends and comparisons with a filter. */
const UPDATES_MINOR = 18;
/** The minor version that has `updateOne`, the member `update` in a change by a filter, and patches and conditions in a batch. */
const UPDATE_MANY_MINOR = 19;

export function checkKnowsUpdates(channel: Channel): void {
  requireMinor(channel, UPDATES_MINOR, 'updates, appends and comparisons with a filter');
}

export function checkKnowsUpdateMany(channel: Channel): void {
  requireMinor(channel, UPDATE_MANY_MINOR, 'updateMany');
}

export function checkKnowsBatchConditions(channel: Channel): void {
  requireMinor(channel, UPDATE_MANY_MINOR, 'patches, updates and conditions in a batch');
}

export function checkKnowsUpdateOne(channel: Channel): void {
  requireMinor(channel, UPDATE_MANY_MINOR, 'updateOne');
}

/** An older node skips the fields that it does not know, so it would execute another request than the caller's. */
export function requireMinor({ server }: Channel, minor: number, feature: string): void {
  if ((server.versionMinor ?? 0) >= minor) return;
  const problem = `the node is too old for ${feature}`;
  throw new ClientError('not_implemented', `${problem}; upgrade all nodes, and finish the upgrade`, 'not_executed');
}
