// Reads what feeds send, as a receiver would.
import { gunzipSync } from 'node:zlib';
import type { FedFile } from '../../checkers/feed-files.js';
import type { FedBatch, FedChange } from '../../checkers/feeds.js';
import { valueText } from '../../checkers/operation.js';

interface ChangeJson {
  readonly type: FedChange['kind'];
  readonly key?: string;
  /** The key of a delete in a file. */
  readonly delete?: string;
  readonly value?: unknown;
  readonly revision: number;
  readonly expiresAt?: string;
  readonly previous?: unknown;
}

/** Whether the checkers know this key. They know no documents. */
export type IsChecked = (key: string) => boolean;

export interface Message extends Omit<FedBatch, 'claimedBefore'> {
  readonly run: number;
}

export function messageOf(body: string, hasPrevious: boolean, isChecked: IsChecked): Message {
  const { data } = JSON.parse(body) as { data: { run: number; revision: number; changes: ChangeJson[] } };
  const changes = data.changes.flatMap(({ type: kind, key, value, revision, expiresAt, previous }) => {
    if (key === undefined || !isChecked(key)) return [];
    const expiresAtMs = expiresAt === undefined ? 0 : Date.parse(expiresAt);
    const before = hasPrevious && kind !== 'state' && { previous: textOf(previous) };
    return [{ kind, key, value: textOf(value), revision, expiresAtMs, ...before }];
  });
  return { run: data.run, revision: data.revision, changes };
}

/** In the order of their names. */
export function filesOf(folder: ReadonlyMap<string, Uint8Array>, isChecked: IsChecked): FedFile[] {
  return [...folder.keys()].sort().flatMap((name) => {
    const [, from, to] = /^changes\/(\d+)-(\d+)\.ndjson\.gz$/.exec(name) ?? [];
    if (from === undefined) return [];
    const lines = gunzipSync(folder.get(name)!).toString().split('\n').slice(0, -1);
    const changes = lines.flatMap((line) => {
      const json = JSON.parse(line) as ChangeJson;
      const key = json.key ?? json.delete;
      return key !== undefined && isChecked(key) ? [{ key, value: textOf(json.value), revision: json.revision }] : [];
    });
    return [{ from: Number(from), to: Number(to), changes }];
  });
}

function textOf(value: unknown): string | null {
  return value === undefined || value === null ? null : valueText(value);
}
