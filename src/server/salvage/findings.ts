import { isUtf8 } from 'node:buffer';
import { META_GROUP, partitionOfGroup } from '../../replication/groups/group-ids.ts';

/** The kinds are public, and docs/operate/salvage.md explains them. A `loss` is known, and a `doubt` is possible. */
const SEVERITIES = {
  'no-replica': 'loss',
  'key-range': 'loss',
  'log-gap': 'loss',
  'log-end': 'loss',
  setting: 'loss',
  'transaction-records': 'loss',
  'partial-transaction': 'loss',
  'unfinished-mirror': 'loss',
  'open-transaction': 'doubt',
  minority: 'doubt',
  'torn-log': 'doubt',
  'no-manifest': 'doubt',
  'torn-table': 'doubt',
  mirror: 'doubt',
  'damaged-file': 'note',
  'unconfirmed-writes': 'note',
} as const;

export type FindingKind = keyof typeof SEVERITIES;

export interface Finding {
  readonly severity: (typeof SEVERITIES)[FindingKind];
  readonly kind: FindingKind;
  readonly message: string;
  /** -1 stands for the meta group. */
  readonly partitions: readonly number[];
  readonly [detail: string]: unknown;
}

export function finding(kind: FindingKind, groupIds: readonly number[], text: string, details: object = {}): Finding {
  const message = groupIds.length === 0 ? text : `${groupsText(groupIds)}: ${text}`;
  return { severity: SEVERITIES[kind], kind, message, partitions: groupIds.map(partitionOfGroup), ...details };
}

/** Such as "partitions 0-3, 7 and the settings". The ids are ascending. */
function groupsText(groupIds: readonly number[]): string {
  const partitions = groupIds.filter((id) => id !== META_GROUP).map(partitionOfGroup);
  if (partitions.length === 0) return 'the settings';
  const firsts = partitions.filter((partition) => !partitions.includes(partition - 1));
  const lasts = partitions.filter((partition) => !partitions.includes(partition + 1));
  const runs = firsts.map((first, i) => (first === lasts[i] ? `${first}` : `${first}-${lasts[i]}`));
  const noun = partitions.length === 1 ? 'partition' : 'partitions';
  return `${noun} ${runs.join(', ')}${groupIds.includes(META_GROUP) ? ' and the settings' : ''}`;
}

/** As in the HTTP API, a key that is not UTF-8 gets a member that ends in `Base64`. */
export function keyMember(name: string, key: Uint8Array): Record<string, string> {
  return isUtf8(key)
    ? { [name]: Buffer.from(key).toString() }
    : { [`${name}Base64`]: Buffer.from(key).toString('base64') };
}

export function shownKey(key: Uint8Array): string {
  return isUtf8(key) ? JSON.stringify(Buffer.from(key).toString()) : `${Buffer.from(key).toString('base64')} (base64)`;
}
