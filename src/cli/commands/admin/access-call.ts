import type { AccessChange } from '../../../client/management/bodies.ts';
import { deleteAccess, getAccess, type Call } from '../../../client/management/calls.ts';
import {
  callManagement,
  fetchAnswer,
  managementPort,
  type ManagementOptions,
  type ManagementPort,
} from '../../connect/call-management.ts';
import { say, writeRows, type Terminal } from '../../terminal/output.ts';

/** Changes users, roles or tokens. Tells the user if some nodes have not confirmed the change. */
export async function changeAccess<Json extends AccessChange>(
  terminal: Terminal,
  port: ManagementPort,
  call: Call<Json>,
  etag?: string,
): Promise<Json> {
  const headers = etag === undefined ? {} : { 'If-Match': etag };
  const { json: answer } = await fetchAnswer(managementPort(port), call, { headers });
  const { pending = [] } = answer;
  if (pending.length === 0) return answer;
  const nodes = `${pending.slice(0, 10).join(', ')}${pending.length > 10 ? ` and ${pending.length - 10} others` : ''}`;
  say(
    terminal,
    `the change is stored, but ${nodes} did not confirm it; ` +
      'the previous users and rights apply there until the change arrives',
  );
  return answer;
}

export async function deleteNamed(
  terminal: Terminal,
  kind: 'users' | 'roles',
  name: string,
  options: ManagementOptions,
): Promise<void> {
  // Deleting an unknown user or role succeeds, so this read is what reports a mistyped name.
  await callManagement(options, getAccess(kind, name));
  const answer = await changeAccess(terminal, options, deleteAccess(kind, name));
  await writeRows(terminal, options.output, answer, ['DELETED'], [[name]]);
}
