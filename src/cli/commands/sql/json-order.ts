// A member whose type varies, such as a total that is "" in one order, has the SQL type JSON. DuckDB orders that type as
// text, so 9 would rank above 100. No order of mixed types is plainly meant, so a statement that needs one is refused.
import { UsageError } from '../../exit-code.ts';
import type { Connection } from './duckdb.ts';
import { finiteJson, sqlString } from './sql-text.ts';

interface PlanType {
  readonly id: string;
  readonly type_info?: { readonly alias?: string; readonly child_type?: PlanType };
}

/** The parts of DuckDB's plans that tell what is ordered. Versions 1 and 2 name and nest them differently. */
interface PlanNode {
  readonly type?: unknown;
  /** The operator of a join's condition. */
  readonly comparison?: unknown;
  readonly name?: unknown;
  readonly qname?: { readonly path?: readonly string[] };
  readonly return_type?: PlanType;
  readonly null_order?: string;
  readonly expression?: PlanNode;
  readonly child?: PlanNode;
  readonly left?: PlanNode;
  readonly input?: PlanNode;
  readonly children?: readonly PlanNode[];
}

const COMPARISON = /^COMPARE_(?:LESS|GREATER|BETWEEN)/;
const ORDERS_FIRST_ARGUMENT =
  /^(?:min|max|least|greatest|median|quantile(?:_disc)?|(?:list|array)_(?:reverse_)?sort|\w*grade_up)$/;
const ORDERS_SECOND_ARGUMENT = /^(?:arg_?(?:min|max)\w*|(?:min|max)_by)$/;

const LEADING_COMMENTS = String.raw`^(?:\s|--.*\n|/\*(?:[^*]|\*(?!/))*\*/)*`;
/** DuckDB serializes no plan of a PREPARE or an EXECUTE, but that of the prepared statement itself. */
const PREPARE = new RegExp(String.raw`${LEADING_COMMENTS}PREPARE\s+\S+\s+AS\b`, 'i');
const EXPLAIN = new RegExp(String.raw`${LEADING_COMMENTS}EXPLAIN\b`, 'i');

/** A statement that cannot be planned passes, and reports its own error when it runs. */
export async function refuseJsonOrder(connection: Connection, statement: string): Promise<void> {
  if (EXPLAIN.test(statement)) return;
  let plan = await planOf(connection, statement.replace(PREPARE, ''));
  if (plan.error_message?.includes('type MULTI') && /pivot/i.test(statement))
    plan = await planOf(connection, await withPivotColumns(connection, statement));
  if (!ordersJson(plan)) return;
  throw new UsageError(
    'the statement orders values of the SQL type JSON, which would compare numbers as text. A member has that type ' +
      "if its type varies. Write TRY_CAST(value.total AS DOUBLE) for numbers, or (value->>'status') for text",
  );
}

async function planOf(connection: Connection, statement: string): Promise<{ readonly error_message?: string }> {
  const result = await connection.run(`SELECT json_serialize_plan(${sqlString(statement)})`);
  return JSON.parse(finiteJson((await result.getRowsJson())[0]![0] as string)) as object;
}

/**
 * A PIVOT without IN has no plan until its columns are known. For an EXPLAIN, DuckDB finds these columns, and logs a
 * statement that names them. Returns that statement. The EXPLAIN adds one line, and fails only if the PIVOT would.
 */
async function withPivotColumns(connection: Connection, statement: string): Promise<string> {
  await connection.run('CALL truncate_duckdb_logs()');
  await connection.run(`EXPLAIN\n${statement}`);
  const logged = await connection.run("SELECT message[9:] FROM duckdb_logs WHERE message LIKE 'EXPLAIN %'");
  return ((await logged.getRowsJson())[0]?.[0] as string | undefined) ?? statement;
}

function ordersJson(plan: unknown): boolean {
  if (typeof plan !== 'object' || plan === null) return false;
  return isJson(orderedBy(plan)?.return_type) || Object.values(plan).some(ordersJson);
}

/** Lists are ordered by their elements. */
function isJson(type: PlanType | undefined): boolean {
  return type !== undefined && (type.type_info?.alias === 'JSON' || isJson(type.type_info?.child_type));
}

/** The expression whose values the node puts in order, if any. */
function orderedBy({
  type,
  comparison,
  name,
  qname,
  null_order,
  expression,
  left,
  input,
  children,
}: PlanNode): PlanNode | undefined {
  if (null_order !== undefined) return expression;
  if (COMPARISON.test(String(comparison ?? type))) return left ?? input ?? children?.[0];
  const called = String(qname?.path?.at(-1) ?? name);
  if (ORDERS_FIRST_ARGUMENT.test(called)) return children?.[0];
  if (!ORDERS_SECOND_ARGUMENT.test(called)) return undefined;
  // Version 1 casts this argument to text.
  const second = children?.[1];
  return second?.return_type?.id === 'VARCHAR' ? (second.child ?? second) : second;
}
