import type { Logger } from '../../../../base/logger.ts';
import type { StartMessage } from '../../../../platform/process/parent-channel.ts';
import { addressText } from '../../../../replication/cluster/members/members.ts';
import { defaultSizes, neededBytes, type Machine } from '../../../../server/config/default-sizes.ts';
import type { Config } from '../../../../server/config/options.ts';
import type { RunningNode } from '../../../../main.ts';
import { readyText, waitingText } from './welcome.ts';

const READY_POLL_MS = 50;

export interface AnnounceOptions {
  readonly config: Config;
  readonly node: Pick<
    RunningNode,
    'service' | 'isReady' | 'httpPort' | 'managementPort' | 'clientPort' | 'peerPort' | 'etcdPort'
  >;
  readonly logger: Logger;
  /** The log goes to a terminal, so it is written for people. */
  readonly isTerminal: boolean;
  /** Gets both events whatever the log level is. A node with a parent has no terminal. */
  readonly tellParent?: (message: StartMessage) => void;
}

/**
 * Logs `listening` now, as the ports answer, and `ready` when readyz says 200. A single node is
 * ready at once; a node of a new cluster first has to reach the others, and a mirror has to copy
 * its source. Returns a function that ends the wait.
 */
export function announce({ config, node, logger, isTerminal, tellParent }: AnnounceOptions): () => void {
  const isReady = (): boolean => node.isReady;
  if (isTerminal) {
    if (!isReady()) logger.info({}, waitingText(config, node));
    return when(isReady, () => logger.info({}, readyText(config, node)));
  }
  const { httpPort, managementPort, clientPort, peerPort, etcdPort } = node;
  const { nodeId, host, managementHost, dataDir, tlsCert } = config;
  const scheme = tlsCert === '' ? 'http' : 'https';
  const { version, httpLibrary } = node.service.status();
  const fields = {
    nodeId,
    httpPort,
    managementPort,
    clientPort,
    peerPort,
    http: `${scheme}://${addressText({ host, port: httpPort })}`,
    management: `${scheme}://${addressText({ host: managementHost, port: managementPort })}`,
    client: addressText({ host, port: clientPort }),
    peer: addressText({ host, port: peerPort }),
    ...(etcdPort !== null && { etcdPort, etcd: `${scheme}://${addressText({ host, port: etcdPort })}` }),
    dataDir,
    version,
    httpLibrary,
  };
  const tell = (event: StartMessage['event']): void => {
    logger.info(fields, event);
    tellParent?.({ ...fields, event });
  };
  tell('listening');
  return when(isReady, () => tell('ready'));
}

/** Calls back once, as soon as `holds` returns true. Returns a function that ends the wait. */
function when(holds: () => boolean, callback: () => void): () => void {
  let timer: NodeJS.Timeout | undefined;
  const look = (): void => {
    if (holds()) callback();
    else timer = setTimeout(look, READY_POLL_MS);
  };
  look();
  return () => clearTimeout(timer);
}

const megabytes = (bytes: number): number => Math.round(bytes / 2 ** 20);

/** Logs the memory sizes of a node that is short of memory, because the OOM killer would end it without a message. */
export function tellSizes(config: Config, machine: Machine, logger: Logger): void {
  const fields = {
    memoryLimitMb: megabytes(machine.memoryBytes),
    neededMb: megabytes(neededBytes(config)),
    memtableSizeMb: megabytes(config.memtableSizeBytes),
    blockCacheSizeMb: megabytes(config.blockCacheSizeBytes),
  };
  if (neededBytes(config) > machine.memoryBytes) {
    const remedy = 'give the node more memory, or lower --memtable-size-mb and --block-cache-size-mb';
    logger.warn(fields, `under load this node may need more memory than it has: ${remedy}`);
  } else if (defaultSizes(machine).memoryShare < 1)
    logger.info(fields, 'the default sizes of the memtable and the block cache were adjusted to the memory limit');
}
