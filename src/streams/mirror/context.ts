import type { Access } from '../../database/access/access.js';
import type { NodeIdentity } from '../../replication/cluster/members/node-identity.js';
import type { PartitionMap } from '../../replication/cluster/partition-map.js';
import type { Timelines } from '../../replication/cluster/timelines.js';
import type { HistoryBegin } from '../../database/reads/history-begin.js';
import type { ReadTimestamps } from '../../database/reads/timestamps/read-timestamps.js';
import type { RoutedService } from '../../database/service/routing/routed-service.js';
import type { LocalService } from '../../database/service/service.js';
import type { Watches } from '../../database/watch/watches.js';
import type { Writer } from '../../database/writes/writer.js';
import type { CopiedSettings, CopiedSettingsOptions } from './copied-settings.js';
import type { SourceLink, MirrorFrom } from './link.js';
import type { Partitions, PartitionsOptions } from './partitions.js';
import type { Role } from './role.js';
import type { Staleness } from './staleness.js';
import type { RecordStore } from './standby/record-store.js';
import type { StandbyList } from './standby/standby-list.js';
import type { QueuePool } from '../../ports/queue-pool.js';

export interface MirrorOptions extends PartitionsOptions, CopiedSettingsOptions {
  readonly role: Role;
  readonly writer: Pick<Writer, 'execute' | 'hold'>;
  readonly standbys: StandbyList;
  readonly map: PartitionMap;
  readonly identity: Pick<NodeIdentity, 'replicationFactor'>;
  readonly foundingPartitions: number;
  readonly mirrorFrom?: MirrorFrom | undefined;
  readonly dataDir: string;
  readonly queuePool: QueuePool;
  readonly access: Access;
  readonly routed: RoutedService;
  readonly localService: Pick<LocalService, 'get'>;
  readonly timestamps: ReadTimestamps;
  readonly historyBegin: HistoryBegin;
  readonly timelines: Timelines;
  readonly watches: Pick<Watches, 'endAll'>;
  readonly tuning?: { readonly mirror?: { readonly pageBytes: number } };
}

/** The dependencies that all parts of mirroring on one node share. */
export interface MirrorContext extends MirrorOptions {
  /** Null if the node was started without `--mirror-from`. */
  readonly link: SourceLink | null;
  readonly partitions: Partitions;
  readonly idempotencyRecords: RecordStore;
  readonly staleness: Staleness;
  readonly copied: CopiedSettings;
}
