import { FOREIGN_USER_NAME } from '../../../database/access/auth-config.js';
import type { Identity } from '../../../database/access/identity.js';
import type { HttpRequest } from '../../../ports/http.js';
import { MAX_AUDITED_ID_LENGTH, type AuditedCall } from '../admission.js';

const NAMED_IN_QUERY: ReadonlySet<string> = new Set(['key', 'prefix', 'startKey', 'endKey']);
const VARIABLE = /\{(\w+)\}/;

/**
 * `template` is the path of the route. It is '' without a route, as such a path may have secrets.
 */
export function auditedCall(template: string, request: HttpRequest, identity: Identity | null): AuditedCall {
  const names: Record<string, string> = {};
  const variable = VARIABLE.exec(template);
  if (variable !== null) {
    const [text, name = ''] = variable;
    const isWholeRest = template.endsWith(text) && (name === 'key' || name === 'prefix' || name === 'path');
    const found = isWholeRest ? request.getUrl().slice(variable.index) : (request.getParameter(0) ?? '');
    const whole = decoded(found);
    // No token has a "#", and names of another issuer's users may differ only at their end.
    names[name] = isWholeRest || FOREIGN_USER_NAME.test(whole) ? whole : whole.slice(0, MAX_AUDITED_ID_LENGTH);
  }
  for (const part of (request.getQuery() ?? '').split('&')) {
    const end = part.indexOf('=');
    const name = part.slice(0, end);
    if (NAMED_IN_QUERY.has(name)) names[name] = decoded(part.slice(end + 1).replaceAll('+', ' '));
  }
  const what = `${request.getMethod().toUpperCase()} ${template === '' ? '(no route)' : template}`;
  return { what, names, user: identity?.user ?? null };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
