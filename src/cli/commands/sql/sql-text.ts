// Writes names and texts into SQL, and cuts SQL into statements.
import type { ColumnType } from './duckdb.ts';

export function sqlName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function sqlString(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** What DuckDB writes for doubles that JSON does not have. The first choice skips strings. */
const NOT_FINITE = /"[^"\\]*(?:\\.[^"\\]*)*"|(NaN|-?Infinity)/g;

export function finiteJson(json: string): string {
  if (!json.includes('NaN') && !json.includes('Infinity')) return json;
  return json.replaceAll(NOT_FINITE, (found, word?: string) => (word === undefined ? found : `"${word}"`));
}

/** A position within the column `value`. */
export interface Member {
  /** The name in the nearest struct, or null below a map, whose names are data. */
  readonly name: string | null;
  /** Each step is an SQL expression that leads from a column `value` one level down. */
  readonly steps: readonly string[];
}

/** The SQL of a type in which `replace` has chosen each simple type. */
export function typeSql(
  type: ColumnType,
  replace: (simple: string, member: Member) => string,
  member: Member = { name: '', steps: [] },
): string {
  const inner = (innerType: ColumnType, name: string | null, step: string): string =>
    typeSql(innerType, replace, { name, steps: [...member.steps, step] });
  const { entryNames, entryTypes, keyType, valueType } = type;
  if (entryNames !== undefined && entryNames.some((name) => name !== '')) {
    const entries = entryNames.map(
      (name, i) => `${sqlName(name)} ${inner(entryTypes![i]!, name, `value[${sqlString(name)}]`)}`,
    );
    return `STRUCT(${entries.join(', ')})`;
  }
  if (keyType !== undefined)
    return `MAP(${keyType.toString()}, ${inner(valueType!, null, 'unnest(map_values(value))')})`;
  if (valueType !== undefined) return `${inner(valueType, member.name, 'unnest(value)')}[]`;
  const simple = type.alias ?? type.toString();
  return replace(simple === 'SQLNULL' ? '"NULL"' : simple, member);
}

/** A line comment, the start of a block comment, a string or name in any quotes, a word, or one character. */
const TOKEN =
  /--[^\r\n]*|\/\*|e'(?:[^'\\]+|\\.|'')*'?|'[^']*'?|"[^"]*"?|(\$(?:[a-z_\P{ASCII}][\w\P{ASCII}]*)?\$).*?(?:\1|$)|[a-z_][\w$]*|./isuy;

/**
 * The statements of a script, without their semicolons. Each has as many line feeds in front as
 * came before it, so that an error names the line of the script.
 */
export function statementsOf(script: string): string[] {
  const statements: string[] = [];
  let start = 0;
  let hasWords = false;
  const endAt = (end: number): void => {
    if (hasWords) statements.push(script.slice(0, start).replaceAll(/[^\n]+/g, '') + script.slice(start, end));
    [start, hasWords] = [end + 1, false];
  };
  for (let at = 0; at < script.length;) {
    TOKEN.lastIndex = at;
    const [token] = TOKEN.exec(script)!;
    if (token === ';') endAt(at);
    else hasWords ||= !/^(?:--|\/\*|\s)/.test(token);
    at = token === '/*' ? commentEnd(script, at) : at + token.length;
  }
  endAt(script.length);
  return statements;
}

/** Block comments nest. */
function commentEnd(script: string, start: number): number {
  const marks = /\/\*|\*\//g;
  marks.lastIndex = start;
  let depth = 0;
  for (let mark = marks.exec(script); mark !== null; mark = marks.exec(script)) {
    depth += mark[0] === '/*' ? 1 : -1;
    if (depth === 0) return marks.lastIndex;
  }
  return script.length;
}
