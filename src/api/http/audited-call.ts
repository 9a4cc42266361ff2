import { FOREIGN_USER_NAME } from '../../access/auth-config.js';
import type { Identity } from '../../access/identity.js';
import type { AnswerTarget } from './response/answer.js';
import type { HttpRequest } from '../../ports/http.js';

/** What the audit log says of a request. It is noted when the request comes, and written when it ends. */
export interface AuditedCall {
  /** For example `PUT /api/v1/kv/{key}`. */
  readonly what: string;
  /** The key, or whatever else the path and the query name. */
  readonly names: Record<string, string>;
  user: string | null;
}

const NAMED_IN_QUERY: ReadonlySet<string> = new Set(['key', 'prefix', 'startKey', 'endKey']);
/** Who puts a token in a path by mistake finds only its beginning in the log. */
const MAX_ID_LENGTH = 64;
const VARIABLE = /\{(\w+)\}/;

/** As the OpenAPI description writes it: `/api/v1/kv/*` becomes `/api/v1/kv/{key}`. */
export function pathTemplate(pattern: string): string {
  return pattern
    .replace('/kv/*', '/kv/{key}')
    .replace('/console/*', '/console/{file}')
    .replace('*', '{prefix}')
    .replace(/:(\w+)/g, '{$1}');
}

/** `template` is '' without a route: such a path could have anything. */
export function auditedCall(template: string, request: HttpRequest, identity: Identity | null): AuditedCall {
  const names: Record<string, string> = {};
  const variable = VARIABLE.exec(template);
  if (variable !== null) {
    const [text, name = ''] = variable;
    const isWholeRest = template.endsWith(text) && (name === 'key' || name === 'prefix');
    const found = isWholeRest ? request.getUrl().slice(variable.index) : (request.getParameter(0) ?? '');
    const whole = decoded(found);
    // No token has a "#", and names of another issuer's users may differ only at their end.
    names[name] = isWholeRest || FOREIGN_USER_NAME.test(whole) ? whole : whole.slice(0, MAX_ID_LENGTH);
  }
  for (const part of (request.getQuery() ?? '').split('&')) {
    const end = part.indexOf('=');
    const name = part.slice(0, end);
    if (NAMED_IN_QUERY.has(name)) names[name] = decoded(part.slice(end + 1).replaceAll('+', ' '));
  }
  const what = `${request.getMethod().toUpperCase()} ${template === '' ? '(no route)' : template}`;
  return { what, names, user: identity?.user ?? null };
}

export function recordCall(
  target: AnswerTarget,
  call: AuditedCall,
  status: number | 'aborted',
  durationMs: number,
): void {
  const { context, address, requestId } = target;
  const { what, user } = call;
  // Strangers must not fill the disk with long names.
  const isStranger = user === null && (status === 401 || status === 429);
  const names = isStranger ? shortened(call.names) : call.names;
  const rounded = Math.round(durationMs * 100) / 100;
  context.audit!.record({ user, address, requestId, what, ...names, status, durationMs: rounded });
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function shortened(names: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(names).map(([name, text]) => [name, text.slice(0, MAX_ID_LENGTH)]));
}
