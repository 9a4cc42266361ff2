// In a run whose rights change, some etcd requests come from a user with a certificate, as those of Kubernetes do. The
// run's checker of rights judges these calls together with all other calls.

import { errorOrThrow } from '../../../src/base/errors.ts';
import type { Identity } from '../../../src/database/access/identity.ts';
import type { Need } from '../../checkers/access.ts';
import type { Request, Response } from '../../checkers/etcd/calls.ts';
import { KEY_PREFIX } from '../../checkers/etcd/timeline.ts';
import type { ClientHistory } from '../client-history.ts';
import { MISSING_RIGHTS } from '../front-door.ts';
import type { Running } from '../host.ts';
import { ADMINISTRATOR } from '../sim-cluster.ts';
import { perform } from './messages.ts';

const USER = 'cert';
/** A role of a run has a right either on all etcd keys or on none, and may read what it may write. */
const RIGHTS: Partial<Record<Request['kind'], Need['right']>> = {
  read: 'read',
  'list-leases': 'read',
  put: 'write',
  delete: 'write',
  compact: 'write',
  grant: 'write',
  revoke: 'write',
  'keep-alive': 'write',
};

export function identityAt({ node: { access } }: Running, user: string = ADMINISTRATOR): Identity | null {
  return access.known.isRequired ? access.known.ofUser(user) : null;
}

/** As `perform`. The administrator sends the kinds of requests whose rights depend on their content. */
export async function performAsUser(running: Running, request: Request, history: ClientHistory): Promise<Response> {
  const { node } = running;
  const right = RIGHTS[request.kind];
  if (right === undefined) return perform(node, identityAt(running), request);
  const needs = [{ right, startKey: KEY_PREFIX, endKey: null }];
  const call = { node: node.service.nodeId, user: USER, login: null, needs, invoked: history.point() };
  const record = (isRefused: boolean): void =>
    void history.accessCalls.push({ ...call, returned: history.point(), isRefused, epochElsewhere: null });
  try {
    const response = await perform(node, identityAt(running, USER), request);
    record(false);
    return response;
  } catch (error) {
    if (MISSING_RIGHTS.has(errorOrThrow(error).code)) record(true);
    throw error;
  }
}
