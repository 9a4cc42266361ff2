import { rm } from 'node:fs/promises';
import { shortened } from '../../../encoding/json/pointer.ts';
import { messageOf } from '../../exit-code.ts';
import type { Connection } from './duckdb.ts';
import type { TableFile } from './read-tables.ts';
import { sqlName, sqlString } from './sql-text.ts';
import { losslessType, narrowTypes } from './member-types.ts';

/** DuckDB's default. It reserves twice as much for each thread. */
const LINE_BYTES = 16 << 20;

/**
 * Creates the table from its file, and removes the file. Returns warnings about all that the table
 * does not show as it is stored.
 */
export async function loadTable(connection: Connection, table: TableFile, isJson: boolean): Promise<string[]> {
  const warnings = await create(connection, table, isJson);
  await rm(table.file);
  return [...warnings, ...lineWarnings(table)].map((warning) => `table ${table.name}: ${warning}`);
}

async function create(connection: Connection, table: TableFile, isJson: boolean): Promise<string[]> {
  // The types of keys are given, or keys that resemble dates would become dates.
  const createWith = (valueType: string): Promise<unknown> => {
    const columns = `columns = {key: 'VARCHAR', value: ${sqlString(valueType)}, revision: 'BIGINT'}`;
    return connection.run(`CREATE OR REPLACE TABLE ${sqlName(table.name)} AS FROM ${readJson(table, columns)}`);
  };
  if (isJson || table.lines.count === 0) {
    // Every member of a NULL is NULL, and every function takes it. So any query works on an empty table.
    await createWith(isJson ? 'JSON' : '"NULL"');
    return [];
  }
  try {
    const empty = await connection.run(`SELECT value FROM ${readJson(table, 'sample_size = -1')} LIMIT 0`);
    const guessed = empty.columnTypes()[0]!;
    await createWith(losslessType(guessed, table));
    return await narrowTypes(connection, guessed, table);
  } catch (error) {
    await createWith('JSON');
    return [
      `the column "value" is loaded as JSON, since DuckDB cannot infer its type: ${causeOf(error)}. ` +
        "To read a member, write for example (value->>'total')::DOUBLE",
    ];
  }
}

function readJson({ file, lines }: TableFile, option: string): string {
  // DuckDB takes a path as a pattern, and a folder such as `key=1` as a column.
  const pattern = file.replaceAll(/[*?[]/g, '[$&]');
  const size = `maximum_object_size = ${Math.max(LINE_BYTES, lines.longestBytes)}`;
  return `read_json(${sqlString(pattern)}, format = 'newline_delimited', hive_partitioning = false, ${size}, ${option})`;
}

function causeOf(error: unknown): string {
  const message = messageOf(error);
  if (/duplicate (?:name|key)/i.test(message)) return 'names of members are repeated, or differ only in case';
  return shortened(message.split('\n')[0]!.replace(/ in file ".*?",/, ''));
}

function lineWarnings({ prefix, lines }: TableFile): string[] {
  const { count, rawValues, binaryKeys, halfCharacters, roundedFraction } = lines;
  const some = (number: number): string => `${number} of ${count}`;
  return [
    count === 0 && `no key begins with ${JSON.stringify(prefix)}`,
    rawValues > 0 && `value is NULL where it is not JSON (${some(rawValues)} keys)`,
    binaryKeys > 0 && `key is in base64 where it is not UTF-8 (${some(binaryKeys)} keys)`,
    halfCharacters > 0 &&
      `invalid Unicode (half of a surrogate pair) was replaced by U+FFFD (${some(halfCharacters)} keys)`,
    roundedFraction !== null && `DuckDB rounds numbers such as ${shortened(roundedFraction)}; cairn aggregate is exact`,
  ].filter((warning) => warning !== false);
}
