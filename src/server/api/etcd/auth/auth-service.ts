// etcd's service Auth on Cairn's users and roles. Each call becomes one of the changes that the management API makes.

import { CairnError, errorOrThrow, invalidRequest } from '../../../../base/errors.ts';
import type { Role } from '../../../../base/roles.ts';
import type { AccessChange, AuthConfig, User } from '../../../../database/access/auth-config.ts';
import type { Identity } from '../../../../database/access/identity.ts';
import { etcdError } from '../../../../database/commands/etcd/errors.ts';
import type { Permission } from '../../../../encoding/codec/etcd-auth-messages.ts';
import type { KeySpan } from '../../../../encoding/codec/etcd-messages.ts';
import { networkOf } from '../../client-address.ts';
import {
  configOf,
  recorded,
  ROLE_NAME,
  LOCAL_USER_NAME,
  USER_NAME,
} from '../../operations/management/access-policy.ts';
import { throwIf } from '../../problem.ts';
import { sentAsUnavailable } from '../failures.ts';
import type { MethodCaller, MethodHost } from '../method.ts';
import { mustBeDeletable, permissionsOf, ROOT, ROOT_ROLE, withoutPermission, withPermission } from './permissions.ts';

type UsersAndRoles = Pick<AuthConfig, 'users' | 'roles'>;

export const NEEDS_INIT: CairnError = new CairnError(
  'access_refused',
  'only an operator who can read a data directory may create the first user: ' +
    'run `cairn init --user root --data-dir DIR` on a node, then continue with `etcdctl --user root`',
);

/** Serves one call. The table of methods has checked the right that the call requires. */
export class AuthService {
  readonly #calls: MethodHost['accessCalls'];
  readonly #feeds: MethodHost['feeds'];
  readonly #caller: MethodCaller;

  constructor({ accessCalls, feeds }: MethodHost, caller: MethodCaller) {
    this.#calls = accessCalls;
    this.#feeds = feeds;
    this.#caller = caller;
  }

  async authenticate(name: string, password: string): Promise<{ token: string }> {
    const { access, logins } = this.#calls;
    const { known } = access;
    throwIf(known.problem);
    // Only a known name is recorded: some people type their password instead of their name.
    if (logins.knows(name)) this.#caller.audit({ triedUser: name });
    // An administrator needs a token to manage users even while authentication is off.
    const isAdministrator = logins.knows(name) && known.ofUser(name).clusterRefusal('admin') === null;
    if (!known.isRequired && !isAdministrator) throw etcdError('auth_not_enabled');
    if (!known.hasUsers) throw NEEDS_INIT;
    const login = await logins.login(name, password, networkOf(this.#caller.address), this.#caller).catch(errorOrThrow);
    if (login instanceof CairnError) throw loginFailure(login);
    this.#caller.audit({ user: name });
    return { token: login.token };
  }

  async status(): Promise<{ enabled: boolean; authRevision: bigint }> {
    const { access } = this.#calls;
    const { isEnabled = false, epoch = 0 } = (await access.latest()) ?? {};
    return { enabled: isEnabled || access.known.isForced, authRevision: BigInt(epoch) };
  }

  async enable(): Promise<void> {
    const change = { what: 'enabled', isEnabled: true } as const;
    const storing = this.#calls.access.change(this.#requireUser().principal, change);
    await recorded(this.#calls, this.#caller, storing, () => change);
  }

  /** A user of etcd does not expect that this call exposes other data, so it only confirms the current state. */
  async disable(): Promise<void> {
    if (!(await this.status()).enabled) return;
    const problem = 'turning authentication off opens all ports and keys of the cluster, not only those of etcd';
    throw new CairnError('access_refused', `${problem}; run \`cairn auth disable\``);
  }

  // --- Users.

  async listUsers(): Promise<{ users: string[] }> {
    return { users: (await this.#read()).users.map(({ name }) => name) };
  }

  async getUser(name: string): Promise<{ roles: string[] }> {
    const { identity } = this.#caller;
    if (identity !== null && identity.user !== name) throwIf(identity.clusterRefusal('admin'));
    return { roles: userOf(await this.#read(), name).roles.toSorted((a, b) => (a < b ? -1 : 1)) };
  }

  async addUser(name: string, password: string | null): Promise<void> {
    this.#requireUser();
    if (name === '') throw etcdError('empty_user');
    if (!USER_NAME.test(name)) throw invalidName('user', '._@-');
    const hash = password === null ? '' : await this.#hash(name, password);
    await this.#update(({ users }) => {
      if (users.some((user) => user.name === name)) throw etcdError('user_exists');
      return { what: 'user', name, ...(hash !== '' && { password: hash }) };
    });
  }

  async deleteUser(name: string): Promise<void> {
    await this.#update((config) => {
      if (config.isEnabled && name === ROOT) throw etcdError('invalid_auth_management');
      return { what: 'no-user', name: userOf(config, name).name };
    });
    await this.#feeds?.pauseOfDeletedUser(name);
  }

  async changePassword(name: string, password: string): Promise<void> {
    // A stolen token must not be enough to take over its account, and etcd's request lacks the current password.
    if (name === this.#requireUser().user && this.#calls.logins.hasPassword(name)) {
      const problem = 'changing your own password requires the current password';
      throw new CairnError('access_refused', `${problem}; run \`cairn user password ${name}\``);
    }
    const hash = await this.#hash(name, password);
    await this.#update((config) => ({ what: 'user', name: userOf(config, name).name, password: hash }));
  }

  #hash(name: string, password: string): Promise<string> {
    if (!LOCAL_USER_NAME.test(name)) throw invalidName('user with a password', '._@-');
    return this.#calls.logins.hash(password);
  }

  async grantRole(name: string, role: string): Promise<void> {
    // etcd grants the role `root` even if nobody has added it.
    if (role === ROOT && !(await this.listRoles()).roles.includes(ROOT)) {
      await this.#update((config) => {
        userOf(config, name);
        return { what: 'role', role: config.roles.find((each) => each.name === ROOT) ?? ROOT_ROLE };
      });
    }
    await this.#update((config) => {
      const roles = new Set(userOf(config, name).roles).add(roleOf(config, role).name);
      return { what: 'user', name, roles: [...roles] };
    });
  }

  revokeRole(name: string, role: string): Promise<void> {
    return this.#update((config) => {
      if (config.isEnabled && name === ROOT && role === ROOT) throw etcdError('invalid_auth_management');
      const { roles } = userOf(config, name);
      if (!roles.includes(role)) throw etcdError('role_not_granted');
      return { what: 'user', name, roles: roles.filter((each) => each !== role) };
    });
  }

  // --- Roles.

  async listRoles(): Promise<{ roles: string[] }> {
    return { roles: (await this.#read()).roles.map(({ name }) => name) };
  }

  async getRole(name: string): Promise<{ perm: Permission[] }> {
    const { identity } = this.#caller;
    if (identity?.roles.every((role) => role.name !== name)) throwIf(identity.clusterRefusal('admin'));
    return { perm: permissionsOf(roleOf(await this.#read(), name)) };
  }

  addRole(name: string): Promise<void> {
    if (name === '') throw etcdError('empty_role');
    if (!ROLE_NAME.test(name)) throw invalidName('role', '._-');
    return this.#update(({ roles }) => {
      if (roles.some((role) => role.name === name)) throw etcdError('role_exists');
      return { what: 'role', role: name === ROOT ? ROOT_ROLE : { name, allow: [] } };
    });
  }

  deleteRole(name: string): Promise<void> {
    return this.#update((config) => {
      if (config.isEnabled && name === ROOT) throw etcdError('invalid_auth_management');
      mustBeDeletable(roleOf(config, name));
      return { what: 'no-role', name, isCascading: true };
    });
  }

  grantPermission(name: string, permission: Permission | null): Promise<void> {
    if (permission === null) throw etcdError('permission_not_given');
    return this.#update((config) => ({ what: 'role', role: withPermission(roleOf(config, name), permission) }));
  }

  revokePermission(name: string, span: KeySpan): Promise<void> {
    return this.#update((config) => ({ what: 'role', role: withoutPermission(roleOf(config, name), span) }));
  }

  // --- The setting. An anonymous call was admitted while there were no users, but there may be users by now.

  #requireUser(): Identity {
    this.#calls.access.refuseOnMirror();
    if (this.#caller.identity === null) throw NEEDS_INIT;
    // The call may have waited for the hash of a password. The leader checks the user's roles, but not the token.
    throwIf(this.#caller.identity.refusal());
    return this.#caller.identity;
  }

  async #read(): Promise<UsersAndRoles> {
    return this.#caller.identity === null ? { users: [], roles: [] } : configOf(this.#calls);
  }

  async #update(plan: (config: AuthConfig) => AccessChange): Promise<void> {
    let change: AccessChange | null = null;
    const storing = this.#calls.access.update(this.#requireUser().principal, (config) => (change = plan(config)));
    await recorded(this.#calls, this.#caller, storing, () => change);
  }
}

function userOf({ users }: UsersAndRoles, name: string): User {
  const user = users.find((each) => each.name === name);
  if (user === undefined) throw etcdError('user_not_found');
  return user;
}

function roleOf({ roles }: UsersAndRoles, name: string): Role {
  const role = roles.find((each) => each.name === name);
  if (role === undefined) throw etcdError('role_not_found');
  return role;
}

function invalidName(what: string, signs: string): CairnError {
  return invalidRequest(`expected the name of a ${what}: a letter or digit, then up to 62 letters, digits or ${signs}`);
}

/** etcd's Go client repeats a login after Unavailable, but closes its watches for good after ResourceExhausted. */
function loginFailure(error: CairnError): CairnError {
  if (error.code === 'unauthenticated') return etcdError('auth_failed');
  return error.code === 'rate_limited' || error.code === 'overloaded' ? sentAsUnavailable(error) : error;
}
