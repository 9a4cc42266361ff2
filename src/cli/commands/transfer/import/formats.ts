import { readConsul } from './consul.ts';
import { readEtcdDump } from './etcd.ts';
import type { Format, Item, ReadOptions, Source } from './format.ts';
import { readArray, readObject } from './json-collections.ts';
import { readJsonLines } from './json-lines.ts';

const TABLE_OPTIONS = ['key', 'decimal', 'text', 'json', 'number', 'columns', 'literalQuotes'] as const;

/** What `--format` takes. recognise.ts chooses without it. */
export const FORMATS = {
  lines: { title: 'JSON lines', options: ['key'], read: readJsonLines },
  array: { title: 'a JSON array', options: ['key', 'records'], read: readArray },
  object: { title: 'a JSON object whose member names are the keys', options: [], read: readObject },
  etcd: { title: 'the output of `etcdctl get -w json`', options: ['leased'], read: readEtcdDump },
  consul: { title: 'the output of `consul kv export`', options: [], read: readConsul },
  csv: { title: 'a table', options: [...TABLE_OPTIONS, 'delimiter'], read: readTable },
  tsv: { title: 'a table with tabs', options: TABLE_OPTIONS, read: readTable },
} as const satisfies Record<string, Format>;

/** Loads the parser of tables only for a table. */
async function* readTable(source: Source, options: ReadOptions): AsyncGenerator<Item> {
  yield* (await import('./table.ts')).readTable(source, options);
}

export type FormatName = keyof typeof FORMATS;
