import { writeUint32 } from '../../../../src/base/bytes.ts';
import { revisionAtMs } from '../../../../src/base/times.ts';
import { replaceCheckedJson } from '../../../../src/encoding/codec/checked-json.ts';
import { TableWriter } from '../../../../src/storage/engine/jobs/table-writer.ts';
import { Manifest } from '../../../../src/storage/engine/manifest/manifest.ts';
import { tableName } from '../../../../src/storage/engine/tree/table-name.ts';
import { segmentPath } from '../../../../src/storage/log/file-names.ts';
import * as log from '../../../../src/storage/log/format.ts';
import { recordHeaderBytes, TOMBSTONE_RECORD, writeRecordHeader } from '../../../../src/storage/lsm/record.ts';
import { makeRowKey } from '../../../../src/storage/lsm/row-key.ts';
import { emptyGroupState, type AddedTable } from '../../../../src/storage/lsm/version/version-edit.ts';
import { applyEdit, EMPTY_VERSION } from '../../../../src/storage/lsm/version/version.ts';
import type { SyncDisk } from '../../../../src/ports/disk.ts';
import { makeDirectoryDurablySync, writeNewFileSync } from '../../../../src/ports/file-io.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import type { SimMachine } from '../../../../sim/sim-machine.ts';

// A small data directory of format 1, with all that an upgrade must carry over. Blocks, records and the
// manifest are framed as in format 2, so those encoders are shared. `npm run test:upgrade` has the real release.

export const PARTITIONS = 2;
export const TERM = 3;
export const VOTE = 1;
const LOG_ID = new Uint8Array(log.LOG_ID_BYTES).fill(7);
/** By group. Replica 2 was replaced by a snapshot, and its rows wait for a compaction. */
export const REPLICA_IDS = [1, 3, 300];
const DROPPED_REPLICA = 2;
const FLUSHED_INDEX = 10;
const HOUR = 3_600_000 * 4096;

export interface OldVersion {
  readonly group: number;
  readonly key: Buffer;
  readonly revision: number;
  readonly record: Uint8Array;
  readonly expiresAt: number;
}

export interface OldDirectory {
  readonly members: readonly string[];
  /** All that a node alone has. */
  readonly versions: readonly OldVersion[];
  /** Those in the last entry of each partition, which no commit index covers. */
  readonly uncommitted: readonly OldVersion[];
  /** Of each partition. */
  readonly lastIndex: number;
  readonly clockBound: number;
}

export async function writeOldDirectory(machine: SimMachine, members: readonly string[]): Promise<OldDirectory> {
  const disk = machine.disk.blocking;
  makeDirectoryDurablySync(disk, '/data/tables');
  makeDirectoryDurablySync(disk, '/data/log');
  let revision = Math.floor(revisionAtMs(machine.clock.wallMs())) - 100_000;
  /** Every nth key, each with another kind of record than in the round before. */
  const round = (nth: number): OldVersion[] => {
    revision++;
    const numbers = Array.from({ length: 24 }, (_, i) => i).filter((i) => i % nth === 0);
    return numbers.map((i) => versionOf(i, revision));
  };

  const map = { epoch: 1, nodes: members.map(mapNode), removed: [] };
  const meta = { group: 0, key: Buffer.from('cluster-map'), revision, expiresAt: 0 };
  const levels: readonly (readonly [number, OldVersion[]])[] = [
    [2, [{ ...meta, record: recordOf(JSON.stringify(map), 0, '') }, ...round(1)]],
    [1, [...round(1), ...round(2)]],
    [0, round(1)],
    [0, round(2)],
  ];
  const added = levels.map(([level, versions], i) => writeTable(disk, level, i + 1, versions));
  // A snapshot was on its way.
  writeNewFileSync(disk, `/data/tables/${tableName(7)}`, Buffer.from('half a table'));
  disk.syncDirectory('/data/tables');
  const flushed = { appliedIndex: FLUSHED_INDEX, appliedTerm: 1, term: 1, revision };
  const groups = REPLICA_IDS.map((replicaId, group) => ({ ...emptyGroupState(group, replicaId), ...flushed }));
  const edit = { nextFileNumber: 8, nextReplicaId: 301, createdReplicas: REPLICA_IDS, groups, added };
  const { manifest } = await Manifest.open(machine.disk, '/data');
  await manifest.append(edit, applyEdit(EMPTY_VERSION, edit));
  await manifest.close();

  const [committed, replaced, uncommitted] = [round(5), round(7), round(3)];
  const clockBound = revision + 50_000;
  // Only a follower has entries that another leader replaces.
  const oldTail = members.length === 1 ? [] : entries(2, FLUSHED_INDEX + 2, replaced);
  const firstEnd = writeSegment(disk, 4, 0, 0, [
    [...hardStates(2, 0, 0), ...entries(2, FLUSHED_INDEX + 1, committed)],
    [...hardStates(2, 0, FLUSHED_INDEX + 1), ...oldTail],
  ]);
  writeSegment(disk, 5, firstEnd, clockBound, [
    hardStates(TERM, VOTE, FLUSHED_INDEX + 1),
    entries(TERM, FLUSHED_INDEX + 2, uncommitted),
  ]);
  disk.syncDirectory('/data/log');

  replaceCheckedJson(disk, '/data/identity.json', {
    format: 1,
    nodeId: 'n1',
    clusterId: 'c'.repeat(32),
    incarnation: mapNode('n1').incarnation,
    partitions: PARTITIONS,
    replicationFactor: 3,
    members,
    contacts: members.map(mapNode),
    bornOn: 'the ring',
    logId: Buffer.from(LOG_ID).toString('hex'),
  });
  const versions = [...levels.flatMap(([, each]) => each), ...committed, ...uncommitted];
  return { members, versions, uncommitted, lastIndex: FLUSHED_INDEX + 2, clockBound };
}

function mapNode(nodeId: string): { readonly incarnation: string } & Record<string, unknown> {
  const incarnation = nodeId.repeat(16);
  return { nodeId, incarnation, host: nodeId, port: 9091, clientPort: 0, weight: 1, state: 'active' };
}

function versionOf(number: number, revision: number): OldVersion {
  const key = Buffer.from([...Buffer.from(`key ${number}`), 0, 255]);
  const kind = (number + revision) % 5;
  // Later keys expire earlier.
  const expiresAt = kind < 2 ? revision + HOUR - number : 0;
  const contentType = kind % 2 === 1 ? 'image/png' : '';
  const record = kind === 4 ? TOMBSTONE_RECORD : recordOf(`{\n "at": ${revision}\n}`, expiresAt, contentType);
  return { group: hashKey(key, PARTITIONS).partition + 1, key, revision, record, expiresAt };
}

function recordOf(text: string, expiresAt: number, contentType: string): Uint8Array {
  const header = new Uint8Array(recordHeaderBytes(expiresAt > 0, contentType.length));
  writeRecordHeader(header, 0, expiresAt, contentType);
  return Buffer.concat([header, Buffer.from(text)]);
}

function writeTable(disk: SyncDisk, level: number, fileNumber: number, versions: readonly OldVersion[]): AddedTable {
  const rows = versions.map((version) => ({ ...version, key: makeRowKey(REPLICA_IDS[version.group]!, version.key) }));
  rows.push({ ...rows.at(-1)!, key: makeRowKey(DROPPED_REPLICA, Buffer.from('left behind')) });
  rows.sort((a, b) => Buffer.compare(a.key, b.key) || b.revision - a.revision);
  const writer = new TableWriter(
    disk,
    `/data/tables/${tableName(fileNumber)}`,
    fileNumber,
    { blockSizeBytes: 256 },
    null,
  );
  for (const { key, revision, record } of rows)
    writer.builder.add(key, 0, key.length, revision, record, 0, record.length);
  const table = writer.finish();
  writer.sync();
  writer.close();
  return { level, table };
}

function hardStates(term: number, vote: number, commit: number): Uint8Array[] {
  return [1, 2].map((group) => {
    const item = new Uint8Array(log.ITEM_HEADER_BYTES);
    log.writeItemHeader(item, 0, log.ITEM_HARD_STATE, 1, group, REPLICA_IDS[group]!, term, vote, commit, 0);
    return item;
  });
}

/** One for each partition. */
function entries(term: number, index: number, versions: readonly OldVersion[]): Uint8Array[] {
  return [1, 2].map((group) => {
    const rows = versions.filter((version) => version.group === group);
    const item = Buffer.concat([new Uint8Array(log.ITEM_HEADER_BYTES), ...rows.map(oldRow)]);
    const fields = [group, REPLICA_IDS[group]!, term, index, versions[0]!.revision] as const;
    log.writeItemHeader(item, 0, log.ITEM_ENTRY, 1, ...fields, item.length - log.ITEM_HEADER_BYTES);
    return item;
  });
}

export function oldRow({ key, record }: Pick<OldVersion, 'key' | 'record'>): Uint8Array {
  const header = Buffer.alloc(6);
  header.writeUint16LE(key.length, 0);
  header.writeUint32LE(record.length, 2);
  return Buffer.concat([header, key, record]);
}

/** Returns where its records end. A torn write follows them. */
export function writeSegment(
  disk: SyncDisk,
  segment: number,
  previousEnd: number,
  clockBound: number,
  records: readonly (readonly Uint8Array[])[],
): number {
  const header = new Uint8Array(log.FIRST_RECORD_OFFSET);
  log.writeSegmentHeader(header, 0, segment, {
    logId: LOG_ID,
    previousSegment: segment - 1,
    previousEnd,
    clockBound: 0,
  });
  writeUint32(header, log.RECORD_HEADER_BYTES, 1);
  log.finishRecord(header, 0, 0, 0);
  const parts: Uint8Array[] = [header];
  let offset = header.length;
  for (const items of records) {
    const body = Buffer.concat(items);
    const record = new Uint8Array(log.alignUp(log.RECORD_HEADER_BYTES + body.length));
    record.set(body, log.RECORD_HEADER_BYTES);
    log.writeLogRecordHeader(record, 0, log.RECORD_MAGIC, body.length, items.length, segment, offset, clockBound);
    log.finishRecord(record, 0, offset, log.checksumSeed(LOG_ID));
    parts.push(record);
    offset += record.length;
  }
  writeNewFileSync(disk, segmentPath('/data/log', segment), Buffer.concat([...parts, Buffer.alloc(700, 1)]));
  return offset;
}
