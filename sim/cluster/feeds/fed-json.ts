// Reads what feeds send, as a receiver would.
import { gunzipSync } from 'node:zlib';
import type { FedFile } from '../../checkers/feed-files.ts';
import type { FedBatch, FedChange } from '../../checkers/feeds.ts';
import { lineText, type ValueJson } from '../../checkers/operation.ts';

interface ChangeJson extends ValueJson {
  readonly type: FedChange['kind'];
  readonly key?: string;
  /** The key of a delete in a file. */
  readonly delete?: string;
  readonly revision: number;
  readonly expiresAt?: string;
  /** A JSON value, or an object with `valueBase64` for a raw value. */
  readonly previous?: ValueJson | null;
}

/** Whether the checkers know this key. They know no documents. */
export type IsChecked = (key: string) => boolean;

export interface Message extends Omit<FedBatch, 'claimedBefore'> {
  readonly run: number;
}

export function messageOf(body: string, hasPrevious: boolean, isChecked: IsChecked): Message {
  const { data } = JSON.parse(body) as { data: { run: number; revision: number; changes: ChangeJson[] } };
  const changes = data.changes.flatMap((json) => {
    const { type: kind, key, revision, expiresAt } = json;
    if (key === undefined || !isChecked(key)) return [];
    const expiresAtMs = expiresAt === undefined ? 0 : Date.parse(expiresAt);
    const previous = lineText({ value: json.previous, valueBase64: json.previous?.valueBase64 });
    const before = hasPrevious && kind !== 'state' && { previous };
    return [{ kind, key, value: lineText(json), revision, expiresAtMs, ...before }];
  });
  return { run: data.run, revision: data.revision, changes };
}

/** Parses the files of a folder, sorted by name. */
export function filesOf(folder: ReadonlyMap<string, Uint8Array>, isChecked: IsChecked): FedFile[] {
  return [...folder.keys()].sort().flatMap((name) => {
    const [, from, to] = /^changes\/(\d+)-(\d+)\.ndjson\.gz$/.exec(name) ?? [];
    if (from === undefined) return [];
    const lines = gunzipSync(folder.get(name)!).toString().split('\n').slice(0, -1);
    const changes = lines.flatMap((line) => {
      const json = JSON.parse(line) as ChangeJson;
      const key = json.key ?? json.delete;
      return key !== undefined && isChecked(key) ? [{ key, value: lineText(json), revision: json.revision }] : [];
    });
    return [{ from: Number(from), to: Number(to), changes }];
  });
}
