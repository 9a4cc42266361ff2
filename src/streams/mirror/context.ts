import type { Access } from '../../database/access/access.ts';
import type { NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import type { PartitionMap } from '../../replication/cluster/partition-map.ts';
import type { Timelines } from '../../replication/cluster/timelines.ts';
import type { HistoryBegin } from '../../database/reads/history-begin.ts';
import type { ReadTimestamps } from '../../database/reads/timestamps/read-timestamps.ts';
import type { RoutedService } from '../../database/service/routing/routed-service.ts';
import type { LocalService } from '../../database/service/service.ts';
import type { Watches } from '../../database/watch/watches.ts';
import type { Writer } from '../../database/writes/writer.ts';
import type { CopiedSettings, CopiedSettingsOptions } from './copied-settings.ts';
import type { SourceLink, MirrorFrom } from './link.ts';
import type { Partitions, PartitionsOptions } from './partitions.ts';
import type { Role } from './role.ts';
import type { Staleness } from './staleness.ts';
import type { RecordStore } from './standby/record-store.ts';
import type { StandbyList } from './standby/standby-list.ts';
import type { QueuePool } from '../../ports/queue-pool.ts';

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
