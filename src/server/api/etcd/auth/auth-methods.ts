// The service Auth in the table of methods. No request is audited by its fields, because it may contain a password. A
// change gets the same record as in the management API.

import type { EtcdMessages } from '../../../../encoding/codec/etcd-messages.ts';
import type { Fields, MessageName } from '../../../../encoding/codec/etcd-protocol.ts';
import { succeedsWithin } from '../../../../ports/backoff.ts';
import type { Demand } from '../../admission.ts';
import { FOR_ADMINS, FOR_USERS } from '../../operations/management/access-policy.ts';
import type { Method, MethodHost, UnaryMethod } from '../method.ts';
import { AuthService, NEEDS_INIT } from './auth-service.ts';

type Entry = readonly [path: string, method: Method];

const ASK_LEADER_MS = 250;

export const AUTH_METHODS: Readonly<Record<string, Method>> = Object.fromEntries([
  entry('Authenticate', { right: 'anybody' }, 'AuthenticateRequest', 'AuthenticateResponse', (auth, request) =>
    auth.authenticate(request.name, request.password),
  ),
  entry('AuthStatus', { right: 'user' }, 'Empty', 'AuthStatusResponse', (auth) => auth.status()),
  change('AuthEnable', 'Empty', (auth) => auth.enable()),
  change('AuthDisable', 'Empty', (auth) => auth.disable()),

  entry('UserList', FOR_ADMINS, 'Empty', 'AuthUserListResponse', (auth) => auth.listUsers()),
  entry('UserGet', FOR_USERS, 'AuthNameRequest', 'AuthRolesResponse', (auth, { name }) => auth.getUser(name)),
  change('UserAdd', 'AuthUserAddRequest', (auth, { name, password, options }) =>
    auth.addUser(name, options?.noPassword ? null : password),
  ),
  change('UserDelete', 'AuthNameRequest', (auth, { name }) => auth.deleteUser(name)),
  change('UserChangePassword', 'AuthUserChangePasswordRequest', (auth, { name, password }) =>
    auth.changePassword(name, password),
  ),
  change('UserGrantRole', 'AuthUserGrantRoleRequest', (auth, { user, role }) => auth.grantRole(user, role)),
  change('UserRevokeRole', 'AuthUserRevokeRoleRequest', (auth, { name, role }) => auth.revokeRole(name, role)),

  entry('RoleList', FOR_ADMINS, 'Empty', 'AuthRolesResponse', (auth) => auth.listRoles()),
  entry('RoleGet', FOR_USERS, 'AuthRoleRequest', 'AuthRoleGetResponse', (auth, { role }) => auth.getRole(role)),
  change('RoleAdd', 'AuthNameRequest', (auth, { name }) => auth.addRole(name)),
  change('RoleDelete', 'AuthRoleRequest', (auth, { role }) => auth.deleteRole(role)),
  change('RoleGrantPermission', 'AuthRoleGrantPermissionRequest', (auth, { name, perm }) =>
    auth.grantPermission(name, perm),
  ),
  change('RoleRevokePermission', 'AuthRoleRevokePermissionRequest', (auth, request) =>
    auth.revokePermission(request.role, request),
  ),
]);

function change<In extends MessageName>(
  name: string,
  request: In,
  run: (auth: AuthService, request: EtcdMessages[In]) => Promise<void>,
): Entry {
  return entry(name, FOR_ADMINS, request, 'AuthChangeResponse', (auth, fields) => run(auth, fields).then(() => ({})));
}

function entry<In extends MessageName, Out extends MessageName>(
  name: string,
  demand: Demand,
  request: In,
  response: Out,
  run: (auth: AuthService, request: EtcdMessages[In]) => Promise<Fields<EtcdMessages[Out]>>,
): Entry {
  const method: UnaryMethod<In, Out> = {
    ...demand,
    label: name.replace(/\B[A-Z]/g, '_$&').toLowerCase(),
    traffic: 'management',
    request,
    response,
    explain: (error, { accessCalls }) =>
      error.code === 'unauthenticated' && !accessCalls.access.known.hasUsers ? NEEDS_INIT : error,
    async call(fields, host, caller) {
      const result = await run(new AuthService(host, caller), fields);
      return Object.assign(result, { header: { revision: await knownRevision(host) } });
    },
  };
  return [`/etcdserverpb.Auth/${name}`, method];
}

/**
 * A node without a replica asks the leader, which also updates the term for the header. It does not insist, because
 * users do not depend on the keyspace, which may have no leader or may not be enabled yet.
 */
async function knownRevision({ etcd: { keyspace }, clock }: MethodHost): Promise<number> {
  if (keyspace.group.isPresent) return keyspace.group.appliedRevision;
  const position = keyspace.position();
  return (await succeedsWithin(clock, position, ASK_LEADER_MS)) ? (await position).revision : 0;
}
