// A member whose type varies, such as a total that is "" in one order, has the SQL type JSON. DuckDB orders that type as
// text, so 9 would rank above 100. No order of mixed types is plainly meant, so a statement that needs one is refused.
import { UsageError } from '../../exit-code.js';
import type { Connection } from './duckdb.js';
import { finiteJson, sqlString } from './sql-text.js';

/** The parts of DuckDB's plans that tell what is ordered. Versions 1 and 2 name and nest them differently. */
interface PlanNode {
  readonly type?: unknown;
  readonly name?: unknown;
  readonly qname?: { readonly path?: readonly string[] };
  readonly return_type?: { readonly id: string; readonly type_info?: { readonly alias?: string } };
  readonly null_order?: string;
  readonly expression?: PlanNode;
  readonly child?: PlanNode;
  readonly left?: PlanNode;
  readonly input?: PlanNode;
  readonly children?: readonly PlanNode[];
}

const COMPARISON = /^COMPARE_(?:LESS|GREATER|BETWEEN)/;
const ORDERS_FIRST_ARGUMENT = /^(?:min|max|least|greatest|median|quantile(?:_disc)?)$/;
const ORDERS_SECOND_ARGUMENT = /^(?:arg_?(?:min|max)\w*|(?:min|max)_by)$/;

/** A statement that cannot be planned passes, and reports its own error when it runs. */
export async function refuseJsonOrder(connection: Connection, statement: string): Promise<void> {
  const result = await connection.run(`SELECT json_serialize_plan(${sqlString(statement)})`);
  if (!ordersJson(JSON.parse(finiteJson((await result.getRowsJson())[0]![0] as string)))) return;
  throw new UsageError(
    'the statement orders values of the SQL type JSON, which would compare numbers as text. A member has that type ' +
      "if its type varies. Write TRY_CAST(value.total AS DOUBLE) for numbers, or (value->>'status') for text",
  );
}

function ordersJson(plan: unknown): boolean {
  if (typeof plan !== 'object' || plan === null) return false;
  return orderedBy(plan)?.return_type?.type_info?.alias === 'JSON' || Object.values(plan).some(ordersJson);
}

/** The expression whose values the node puts in order, if any. */
function orderedBy({
  type,
  name,
  qname,
  null_order,
  expression,
  left,
  input,
  children,
}: PlanNode): PlanNode | undefined {
  if (null_order !== undefined) return expression;
  if (COMPARISON.test(String(type))) return left ?? input ?? children?.[0];
  const called = String(qname?.path?.at(-1) ?? name);
  if (ORDERS_FIRST_ARGUMENT.test(called)) return children?.[0];
  if (!ORDERS_SECOND_ARGUMENT.test(called)) return undefined;
  // Version 1 casts this argument to text.
  const second = children?.[1];
  return second?.return_type?.id === 'VARCHAR' ? (second.child ?? second) : second;
}
