import { readConsul } from './consul.js';
import { readEtcdDump } from './etcd.js';
import type { Format, Item, ReadOptions, Source } from './format.js';
import { readArray, readObject } from './json-collections.js';
import { readJsonLines } from './json-lines.js';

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
  yield* (await import('./table.js')).readTable(source, options);
}

export type FormatName = keyof typeof FORMATS;
