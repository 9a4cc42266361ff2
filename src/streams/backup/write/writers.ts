import { defineSetting, type Setting, type SettingDefinition } from '../../../replication/cluster/settings.ts';

/** Identifies the writer of a target. `beat` counts its renewals, and does not restart for another target. */
export interface Lease {
  /** The random id of a process. */
  readonly writer: string;
  readonly beat: number;
}

/**
 * This setting lists the processes of this cluster that have written backups, with their latest renewal counts. A copy
 * of the cluster's data lacks the later renewals, and thereby recognises that it is a copy.
 */
export interface BackupWriters {
  /** Rises by one with each change. */
  readonly epoch: number;
  /** The newest writer comes last. */
  readonly leases: readonly KnownLease[];
}

interface KnownLease extends Lease {
  /** The address of the target. Leases from before release 0.1.1 lack it. */
  readonly place?: string;
}

/** This many recent writers are always kept, because they may still write to their targets. */
const RECENT_WRITERS = 50;
/** The last writer may have exited before it wrote its lease. The target then still has the previous writer's lease. */
const KEPT_PER_TARGET = 2;
/** Beyond this number, the oldest leases are forgotten. The cluster can then no longer write to their targets. */
const MAX_LEASES = 100;

export const BACKUP_WRITERS: SettingDefinition<BackupWriters> = defineSetting({
  name: 'backup-writers',
  expected: 'processes that have written to a backup',
  isValid: ({ leases }) => leases.every(isLease),
  backup: false,
});

export function isLease(value: unknown): value is Lease {
  const { writer, beat } = (value ?? {}) as Partial<Lease>;
  return typeof writer === 'string' && Number.isSafeInteger(beat);
}

/** Checks with a linearizable read whether a process of this cluster has written the lease. */
export async function isOurs(
  document: Pick<Setting<BackupWriters>, 'latest'>,
  { writer, beat }: Lease,
): Promise<boolean> {
  const leases = (await document.latest())?.leases ?? [];
  return leases.some((known) => known.writer === writer && beat <= known.beat);
}

/**
 * Commits this process's next lease for a target, and resolves with that lease. `before` is the target's current lease,
 * if it belongs to another process.
 */
export async function nextLease(
  document: Pick<Setting<BackupWriters>, 'change'>,
  writer: string,
  place: string,
  before: Lease | null,
): Promise<Lease> {
  const changed = await document.change((current) => {
    const leases = current?.leases ?? [];
    const beat = Math.max(0, ...leases.filter((known) => known.writer === writer).map((known) => known.beat)) + 1;
    const others = leases.filter((known) => known.writer !== writer || known.place !== place);
    const isBefore = (known: Lease): boolean => known.writer === before?.writer;
    const next = [...others.filter((known) => !isBefore(known)), ...others.filter(isBefore), { writer, beat, place }];
    return { leases: keptOf(next) };
  });
  const { beat } = changed!.leases.at(-1)!;
  return { writer, beat };
}

function keptOf(leases: readonly KnownLease[]): KnownLease[] {
  const isKept = ({ place }: KnownLease, i: number): boolean =>
    place === undefined ||
    i >= leases.length - RECENT_WRITERS ||
    leases.slice(i + 1).filter((later) => later.place === place).length < KEPT_PER_TARGET;
  return leases.filter(isKept).slice(-MAX_LEASES);
}
