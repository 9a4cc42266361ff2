import { callManagement, type ManagementCall } from '../../connect/call-management.js';
import { say, type Terminal } from '../../terminal/output.js';

const PATH = '/api/v1/auth';

/** `path` is below /api/v1/auth. Says so when some nodes have not heard of a change yet. */
export async function callAccess<T>(
  terminal: Terminal,
  options: ManagementCall,
  method: string,
  path: string,
  body?: unknown,
): Promise<T> {
  const answer = await callManagement<T & Changed>(options, method, PATH + path, body);
  sayPending(terminal, answer);
  return answer;
}

export interface Changed {
  /** Nodes that have not confirmed the change. */
  readonly pending?: readonly string[];
}

export function sayPending(terminal: Terminal, { pending = [] }: Changed): void {
  if (pending.length === 0) return;
  const nodes = `${pending.slice(0, 10).join(', ')}${pending.length > 10 ? ` and ${pending.length - 10} others` : ''}`;
  say(terminal, `stored, but not confirmed by ${nodes}: until they hear of it, what was allowed before counts there`);
}

export function pathOf(list: 'users' | 'roles' | 'tokens', name: string): string {
  return `/${list}/${encodeURIComponent(name)}`;
}
