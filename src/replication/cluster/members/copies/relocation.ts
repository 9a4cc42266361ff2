// A copy of a cluster finds the addresses of the original in its cluster map. While the original is stopped, nothing
// tells that copy from a cluster that has moved. However, neither needs the stored addresses. So a node that finds
// itself in a new location stops calling them, and the original never learns of the copy (rule copies-never-mix).

import type { Logger } from '../../../../base/logger.ts';
import { isSameAddress, type PeerAddress } from '../../../peers/handshake.ts';
import { addressText, type Member } from '../members.ts';
import type { Location, RunsState, Seed } from './runs-file.ts';

/** A hello may have 16 KiB, and the runs of a large cluster take half of that. */
const MAX_HELLO_ADDRESSES_BYTES = 4096;

export interface RelocationOptions {
  readonly nodeId: string;
  readonly location: Location;
  /** The members according to the data directory, including this node. */
  readonly members: readonly Member[];
  /** The members when the data directory was created. */
  readonly contacts: readonly Member[];
  /** Whether a process with this node's identity responds at the address. */
  readonly findsOriginal: (address: PeerAddress) => Promise<boolean>;
  readonly logger: Logger;
}

/** Changes `state` if this node has a new address, and either its original is running or all of its seeds are new. */
export async function detectRelocation(state: RunsState, options: RelocationOptions): Promise<void> {
  const { nodeId, location, members, contacts, logger } = options;
  const previous = state.location?.address ?? members.find((member) => member.nodeId === nodeId);
  const others = [...members, ...state.incumbents].filter((member) => member.nodeId !== nodeId);
  if (previous === undefined || others.length === 0 || isSameAddress(previous, location.address)) return;

  const current = others.filter((other) => !includesAddress(state.formerAddresses, other));
  // An outdated seed that the options already had is no sign that the other nodes have moved.
  const familiar = [...current, ...(state.location?.seeds ?? contacts)];
  const hasNewSeeds = location.seeds.length > 0 && !location.seeds.some((seed) => includesAddress(familiar, seed));
  const isCopy = await options.findsOriginal(previous);
  if (!isCopy && !hasNewSeeds) return;

  state.location = location;
  state.isCopy = isCopy;
  state.formerAddresses = others.map((other) => ({ nodeId: other.nodeId, host: other.host, port: other.port }));
  state.incumbents = [];
  logger.info(
    { previousAddress: addressText(previous) },
    'this node has a new address, and no longer connects to the previous addresses of its cluster; ' +
      'every node needs the new addresses in --cluster, --join or --discover',
  );
}

/**
 * A node that was down when the copy was taken may not know the newest members. It will find their addresses in the
 * cluster map that it gets from the other copies, so those copies first tell it which addresses are the original's.
 */
export function learnFormerAddresses(state: RunsState, nodeId: string, reported: readonly Member[]): void {
  const known = new Set([nodeId, ...[...state.formerAddresses, ...state.incumbents].map((member) => member.nodeId)]);
  state.formerAddresses = [...state.formerAddresses, ...reported.filter((member) => !known.has(member.nodeId))];
}

/** Returns as many former addresses as fit. */
export function addressesForHello({ formerAddresses }: RunsState): readonly Member[] {
  let bytes = 0;
  const fits = (member: Member): boolean =>
    (bytes += Buffer.byteLength(JSON.stringify(member))) <= MAX_HELLO_ADDRESSES_BYTES;
  return formerAddresses.filter(fits);
}

/** An address without a node id matches every node. */
export function includesAddress(list: readonly Seed[], wanted: Seed): boolean {
  const isSameNode = ({ nodeId }: Seed): boolean =>
    nodeId === undefined || wanted.nodeId === undefined || nodeId === wanted.nodeId;
  return list.some((each) => isSameNode(each) && isSameAddress(each, wanted));
}
