// DuckDB guesses types generously: `4711-1-2` and `4711-01-2` become the same date, version 1.x drops
// the offset of a timestamp, and a DOUBLE rounds long ids. So a doubtful member is first loaded in a
// type that loses nothing. It gets the guessed type only if that keeps its different values apart.
import { shortened } from '../../../encoding/json/pointer.ts';
import type { ColumnType, Connection } from './duckdb.ts';
import type { TableFile } from './read-tables.ts';
import { type Member, sqlName, typeSql } from './sql-text.ts';

const ZONE = String.raw`(Z|[+-]\d\d(:?\d\d)?)`;
const ISO_8601 = String.raw`\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?${ZONE}?)?`;

interface Choice {
  readonly type: string;
  readonly warning?: string;
}

/** Whether an SQL aggregate is true for those values of one member that pass the filter. */
type Holds = (aggregate: string, filter?: string) => Promise<boolean>;

/** The type with which the column `value` is loaded. */
export function losslessType(guessed: ColumnType, table: TableFile): string {
  return typeSql(guessed, (simple, member) => losslessSimpleType(simple, member, table));
}

/** Gives the members of the loaded table their final types. Returns warnings. */
export async function narrowTypes(connection: Connection, guessed: ColumnType, table: TableFile): Promise<string[]> {
  const members: (readonly [string, Member])[] = [];
  const loaded = typeSql(guessed, (simple, member) => {
    members.push([simple, member]);
    return losslessSimpleType(simple, member, table);
  });
  const choices: Choice[] = [];
  for (const [simple, member] of members) choices.push(await choose(connection, simple, member, table));
  let next = 0;
  const type = typeSql(guessed, () => choices[next++]!.type);
  if (type !== loaded) await connection.run(`ALTER TABLE ${sqlName(table.name)} ALTER value TYPE ${type}`);
  return [...new Set(choices.flatMap(({ warning }) => warning ?? []))];
}

function losslessSimpleType(guessed: string, member: Member, table: TableFile): string {
  if (/^(?:DATE|TIME|UUID)/.test(guessed)) return 'VARCHAR';
  return guessed === 'DOUBLE' && roundedInteger(member, table) !== undefined ? 'JSON' : guessed;
}

function roundedInteger({ name }: Member, { lines: { largeIntegers } }: TableFile): string | undefined {
  return name === null ? [...largeIntegers.values()][0] : largeIntegers.get(name);
}

async function choose(connection: Connection, guessed: string, member: Member, table: TableFile): Promise<Choice> {
  const values = member.steps.reduce((from, step) => `(SELECT ${step} AS value FROM ${from})`, sqlName(table.name));
  const holds: Holds = async (aggregate, filter = 'true') => {
    const result = await connection.run(`SELECT ${aggregate} FROM ${values} WHERE ${filter}`);
    return (await result.getRowsJson())[0]![0] === true;
  };
  // A member that is always null has no mixed types, so a statement may order by it.
  if (guessed === 'JSON' && (await holds('count(value) = 0'))) return { type: '"NULL"' };
  const loaded = losslessSimpleType(guessed, member, table);
  if (guessed === 'DOUBLE' && loaded === 'JSON') return await chooseNumber(holds, member, table);
  return /^(?:DATE|TIMESTAMP)/.test(guessed) ? await chooseTime(holds, guessed, member) : { type: loaded };
}

async function chooseNumber(holds: Holds, member: Member, table: TableFile): Promise<Choice> {
  const isLarge = `abs(value::DOUBLE) > ${Number.MAX_SAFE_INTEGER}`;
  if (!(await holds(staysDistinct('DOUBLE'), isLarge))) return unconverted(member, 'JSON', 'DOUBLE');
  const example = shortened(roundedInteger(member, table)!);
  const warning = `the SQL type DOUBLE rounds whole numbers such as ${example}; --json keeps their digits`;
  return { type: 'DOUBLE', warning };
}

async function chooseTime(holds: Holds, guessed: string, member: Member): Promise<Choice> {
  if (!(await holds(`bool_and(value ~ '${ISO_8601}')`))) return { type: 'VARCHAR' };
  const type = (await holds(`bool_or(value ~ '.*:.*${ZONE}')`)) ? 'TIMESTAMPTZ' : guessed;
  if (!(await holds(staysDistinct(type)))) return unconverted(member, 'VARCHAR', type);
  const isCut = await holds(String.raw`bool_or(value ~ '.*\.\d{6}0*[1-9].*')`);
  return isCut ? { type, warning: `${type} cuts times to microseconds; --json keeps their digits` } : { type };
}

function unconverted({ name }: Member, loaded: string, wanted: string): Choice {
  const why = `converting it to ${wanted} would make different values equal. To convert it anyway, write ::${wanted}`;
  return { type: loaded, warning: `${JSON.stringify(name || 'value')} keeps the type ${loaded}, since ${why}` };
}

/** An SQL aggregate that is true if all values can be cast, and no two become equal. */
function staysDistinct(type: string): string {
  return `count(DISTINCT value) = count(DISTINCT TRY_CAST(value AS ${type}))`;
}
