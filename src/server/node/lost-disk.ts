// A node that was started alone keeps its options when its cluster grows. After the loss of its disk, these options
// found a second cluster at an address that clients still use. Only the former peers can tell that from a first start,
// because they keep calling the node as their member (rule lost-disk-founds-no-cluster).
//
// So the node listens for such a call before it creates anything. Peers may also be down or slow, so a later call still
// stops the node, unless its new cluster is in use by then. Writes that the node or its plugins make by themselves do
// not count as use.

import { CairnError } from '../../base/errors.ts';
import { LOWEST_VERSION } from '../../base/versions.ts';
import { AUTH_CONFIG } from '../../database/access/auth-config.ts';
import { SCHEMA_SET } from '../../database/schemas/schema-set.ts';
import { sleep } from '../../ports/backoff.ts';
import { readFileSync, replaceFileSync } from '../../ports/file-io.ts';
import { isOfThisMachine } from '../../replication/cluster/members/cluster-map.ts';
import { addressText } from '../../replication/cluster/members/members.ts';
import type { Membership } from '../../replication/cluster/members/membership.ts';
import { IDENTITY_FILE } from '../../replication/cluster/members/node-identity.ts';
import type { Settings } from '../../replication/cluster/settings.ts';
import type { PeerAddress } from '../../replication/peers/handshake.ts';
import { respondWithHello, type PeerHello } from '../../replication/peers/hello-exchange.ts';
import { DEFAULT_PEER_LIMITS } from '../../replication/peers/limits.ts';
import { ThrottledWarnings } from '../../replication/peers/throttled-warnings.ts';
import { BACKUP_PLAN } from '../../streams/backup/plan.ts';
import { FEED_DEFINITIONS } from '../../streams/feeds/definition.ts';
import type { RequestSeries } from '../observability/request-metrics.ts';
import type { LocalNode } from './local-node.ts';
import type { NodeOptions } from './node-options.ts';

/** Holds the error. The peers stop calling once the member is removed, and its service may restart it after that. */
const NOTE_FILE = 'lost-disk.txt';
const LOCAL_BACKOFF_MS = 200;
/** The node listens for longer than the peers' backoff, because a call to a machine that was off ends by a timeout. */
const LISTENED_BACKOFFS = 1.5;
/** Writes do not make a younger cluster one that is in use. A peer may first try other addresses of the node. */
const MIN_USE_MS = 10_000;
/** These requests of the class `other` change nothing. The remaining ones may, such as a call of a plugin. */
const PASSIVE_LABELS: ReadonlySet<string> = new Set([
  ...['hello', 'ping', 'cluster_map', 'rights', 'login', 'watch', 'other'],
  ...['status', 'member_list', 'alarm', 'election_observe'],
]);
const GUIDE = 'docs/operate/disasters.md#the-first-node-has-lost-its-disk';

/** Nodes with loopback addresses call each other often, so that a first start on a laptop listens only briefly. */
export function maxBackOffMsAt({ host }: PeerAddress): number {
  return isOfThisMachine(host) ? LOCAL_BACKOFF_MS : DEFAULT_PEER_LIMITS.maxBackOffMs;
}

/** Throws if an earlier start was stopped, unless the directory is still empty and is about to join a cluster. */
export function refuseNotedLoss({ disk: { blocking: disk }, dataDir, join }: NodeOptions): void {
  const path = `${dataDir}/${NOTE_FILE}`;
  if (!disk.exists(path)) return;
  const mayJoin = join.length > 0 && !disk.exists(`${dataDir}/${IDENTITY_FILE}`);
  if (!mayJoin) throw new CairnError('configuration', Buffer.from(readFileSync(disk, path)).toString().trim());
  disk.remove(path);
  disk.syncDirectory(dataDir);
}

/** Rejects with `configuration` if a cluster calls this node as its member. */
export async function listenForFormerPeers(options: NodeOptions, address: PeerAddress): Promise<void> {
  const { nodeId, network, host, peerPort, clock, tuning } = options;
  const listenMs = tuning?.formerPeersMs ?? LISTENED_BACKOFFS * maxBackOffMsAt(address);
  if (peerPort === 0 || listenMs === 0) return;
  const versions = { highestVersion: LOWEST_VERSION, clusterVersion: LOWEST_VERSION };
  const self = { nodeId, clusterId: '', incarnation: 'none', mapEpoch: 0, address, wallClock: 0, ...versions };
  const { promise: called, resolve: onCall } = Promise.withResolvers<PeerHello>();
  const listener = await network.listen(host, peerPort, (stream) => void respondWithHello(stream, clock, self, onCall));
  const caller = await Promise.race([called, sleep(clock, listenMs)]);
  await listener.close();
  if (caller) throw noteLoss(options, caller, '');
}

/** Returns the handler for later calls. `isNew`: this process has founded the cluster, with this node alone. */
export function watchForFormerPeers(
  options: NodeOptions,
  { identity, host }: LocalNode,
  { membership, settings }: { readonly membership: Membership; readonly settings: Settings },
  isNew: boolean,
): (caller: PeerHello) => void {
  const { clock, logger, peerPort, onFatal, servedRequests } = options;
  const warnings = new ThrottledWarnings({ warn: (fields, text) => logger.error(fields, text) }, clock);
  const startedMs = clock.monotonicMs();
  const firstIndexes = host.groups.map(({ raft }) => raft.lastIndex);
  return (caller) => {
    const { map } = membership;
    const hasGrown = map !== null && map.nodes.length + map.removed.length > 1;
    const hasEntries = host.groups.some(({ raft }, i) => raft.lastIndex > firstIndexes[i]!);
    const hasWritten = hasEntries || settings.current(SCHEMA_SET) !== null || isConfigured(settings);
    // A mirror copies the writes that users have made at its source.
    const isByUsers =
      Boolean(identity.mirror) || isConfigured(settings) || (servedRequests?.().some(mayBeUserWrite) ?? true);
    const isInUse = !isNew || hasGrown || (hasWritten && isByUsers && clock.monotonicMs() - startedMs >= MIN_USE_MS);
    if (!isInUse && peerPort !== 0) {
      const writes = hasWritten && !identity.mirror ? 'save the writes that only this node has acknowledged, ' : '';
      onFatal(noteLoss(options, caller, `${writes}empty ${options.dataDir}, `));
    } else if (caller.clusterId !== identity.clusterId) {
      const risk = 'If this node has lost its disk, its clients use other data than that cluster';
      warnings.warn(caller.clusterId, {}, `${callText(options, caller)}. ${risk}: see ${GUIDE}`);
    }
  };
}

function mayBeUserWrite({ hasUserRequests, traffic, label }: RequestSeries): boolean {
  return hasUserRequests && (traffic === 'write' || (traffic === 'other' && !PASSIVE_LABELS.has(label)));
}

/** Only operators change these settings. The first administrator does not count, as the options may create that user. */
function isConfigured(settings: Settings): boolean {
  const hasUsers = (settings.current(AUTH_CONFIG)?.users.length ?? 0) > 1;
  const names = [FEED_DEFINITIONS.name, BACKUP_PLAN.name];
  return (
    hasUsers || settings.all.some(({ definition, current }) => names.includes(definition.name) && current !== null)
  );
}

function callText({ nodeId }: NodeOptions, caller: PeerHello): string {
  return `node "${caller.nodeId}" of another cluster calls this node as its member "${nodeId}"`;
}

function noteLoss(options: NodeOptions, caller: PeerHello, firstSteps: string): CairnError {
  const path = `${options.dataDir}/${NOTE_FILE}`;
  const text =
    `${callText(options, caller)}, so this node has lost its disk and must not start a new cluster. ` +
    `To join again, ${firstSteps}run \`cairn node remove ${options.nodeId}\` against that cluster, ` +
    `and start this node with --join ${addressText(caller.address)}, without --cluster or --discover. ` +
    `To start a new cluster on purpose, stop the nodes of that cluster and delete ${path}. See ${GUIDE}`;
  try {
    replaceFileSync(options.disk.blocking, path, `${path}.tmp`, Buffer.from(`${text}\n`));
  } catch (error) {
    // The node must stop in any case, and its error must name the steps to join again.
    options.logger.error({ err: error, path }, 'cannot store the note that refuses the next start of this node');
  }
  return new CairnError('configuration', text);
}
