import type { AccessChange, SigningKey } from '../../src/database/access/auth-config.ts';
import { ADMIN_ROLE, type Rule } from '../../src/base/roles.ts';
import type { Prng } from '../prng.ts';
import type { AccessChange as SeenChange, AccessState } from '../checkers/access.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { ClientHistory } from './client-history.ts';
import { FrontDoor, type ClientCalls, type Pass } from './front-door.ts';
import type { Running } from './host.ts';
import { OperatorCalls } from './operator-calls.ts';
import type { Reached } from './reached.ts';
import { ADMINISTRATOR, type SimCluster } from './sim-cluster.ts';

const TIMEOUT_MS = 1_500;
const LONGEST_PAUSE_MS = 400;
const RETRY_MS = 50;
const LISTEN_MS = 20;
/** Logins outlast every jump of a clock. */
const LOGIN_ENDS_MS = Date.UTC(2026, 11, 1);
const KEYS_BEGIN_MS = Date.UTC(2025, 11, 1);
/** The share of calls in which a client presents an earlier login of its user. */
const OLD_LOGIN_SHARE = 0.2;
/** Prefixes of keys in the workload. */
const PREFIXES = ['', 'key:', 'order:'];
/** The user `cert` has a client certificate, and so needs no login. */
const USERS = ['ann', 'bob', 'cert'] as const;
const ROLES = ['clerk', 'guest'] as const;

interface KeyRights {
  readonly read: readonly string[];
  readonly write: readonly string[];
}

interface Login {
  readonly number: number;
  readonly token: string;
}

type Seen = { -readonly [Name in keyof SeenChange]: SeenChange[Name] };

export interface AccessChangesOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly history: ClientHistory;
  readonly reached: Reached;
}

/**
 * An administrator who changes users, roles, logins and keys, and turns authentication on and off, while
 * users work.
 */
export class AccessChanges {
  readonly #options: AccessChangesOptions;
  readonly #calls: OperatorCalls;
  readonly #roles = new Map<string, KeyRights>([[ADMIN_ROLE.name, { read: [''], write: [''] }]]);
  /** The roles of each user. */
  readonly #users = new Map<string, readonly string[]>();
  /** The logins of each user, oldest first. */
  readonly #logins = new Map<string, Login[]>();
  /** The number of each user's valid login. That login may not have been created yet. */
  readonly #valid = new Map<string, number>();
  /** Authentication is being turned on. */
  needsAllNodes = false;
  #isOn = false;
  #epoch = 0;
  #nextLogin = 1;
  #nextKey = 1;
  #isStopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: AccessChangesOptions) {
    this.#options = options;
    this.#calls = new OperatorCalls({ ...options, timeoutMs: TIMEOUT_MS });
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Stops the changes. The administrator has all rights from now on. */
  async end(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    while (!this.#logIn()) await this.#options.scheduler.sleep(RETRY_MS);
  }

  /** Whether all nodes have the latest users and roles. */
  get isKnown(): boolean {
    return this.#options.cluster.hosts.every(({ running }) => running?.node.access.known.epoch === this.#epoch);
  }

  /** Returns what is wrong, or null. All nodes must be up and have the latest users and roles. */
  difference(): string | null {
    const sets = this.#options.cluster.hosts.map(({ running }) => running!.node.access.known.set);
    const [set = null] = sets;
    if (new Set(sets.map((each) => JSON.stringify(each))).size > 1) return `two sets have the epoch ${this.#epoch}`;
    const found = { isOn: set?.isEnabled, users: set?.users.map(({ name, roles }) => [name, ...roles]) };
    const users = [...this.#users].map(([name, roles]) => [name, ...roles]).sort(([a], [b]) => (a! < b! ? -1 : 1));
    const [expected, text] = [{ isOn: this.#isOn, users }, found].map((each) => JSON.stringify(each));
    return expected === text ? null : `expected ${expected}, found ${text}`;
  }

  /** Picks a random user, usually a user who has some rights. */
  anyUser(): string {
    return this.#options.prng.pick([...Array.from({ length: 6 }, () => ADMINISTRATOR), ...USERS, '']);
  }

  /** Returns the node's API, authenticated as this user. */
  enter(running: Running, user: string): ClientCalls {
    const { cluster, history, reached } = this.#options;
    return new FrontDoor({
      running,
      nodeName: running.node.service.nodeId,
      pass: this.#passOf(user),
      point: () => history.point(),
      epochElsewhere: () => {
        const others = cluster.hosts.filter((host) => host.running !== running);
        return Math.min(...others.map((host) => host.running?.node.access.known.epoch ?? 0));
      },
      record: (call) => {
        history.accessCalls.push(call);
        if (call.isRefused) reached.count('calls refused for missing rights');
      },
    });
  }

  #passOf(user: string): Pass {
    if (user === 'cert') return { user, login: null };
    const { prng } = this.#options;
    const logins = this.#logins.get(user) ?? [];
    const isOld = user !== ADMINISTRATOR && logins.length > 0 && prng.chance(OLD_LOGIN_SHARE);
    const login = isOld ? prng.pick(logins) : logins.at(-1);
    return login === undefined ? { user: '', login: null } : { user, login };
  }

  // --- Changes.

  async #run(): Promise<void> {
    const { scheduler, prng } = this.#options;
    const turnsOnFirst = prng.chance(0.3);
    this.#users.set(ADMINISTRATOR, [ADMIN_ROLE.name]);
    this.#endLogins([ADMINISTRATOR]);
    const root = {
      what: 'administrator',
      name: ADMINISTRATOR,
      password: 'hash',
      isReset: false,
    } as const;
    await this.#change('', { ...root, key: this.#newKey() });
    if (turnsOnFirst && !this.#isStopped) await this.#turn(true);
    for (const role of ROLES) if (!this.#isStopped) await this.#setRole(role);
    for (const user of USERS) if (!this.#isStopped) await this.#setUser(user);
    if (!this.#isStopped && !this.#isOn) await this.#turn(true);
    while (!this.#isStopped) {
      await scheduler.sleep(prng.unit() * LONGEST_PAUSE_MS);
      if (!this.#isStopped) await this.#anyChange();
    }
  }

  #anyChange(): Promise<void> {
    const { prng } = this.#options;
    const user = prng.pick([...USERS]);
    const dice = prng.unit();
    if (dice < 0.4) return this.#users.has(user) && prng.chance(0.3) ? this.#removeUser(user) : this.#setUser(user);
    if (dice < 0.6) return this.#setRole(prng.pick([...ROLES]));
    if (dice < 0.75) return this.#turn(!this.#isOn);
    if (dice < 0.9) return this.#revokeLogin(prng.pick([ADMINISTRATOR, 'ann', 'bob']));
    return this.#renewKey(prng.chance(0.5));
  }

  #setRole(name: string): Promise<void> {
    const { prng } = this.#options;
    const prefixes = PREFIXES.filter(() => prng.chance(0.5));
    const rights = { read: prefixes, write: prng.chance(0.6) ? prefixes : [] };
    this.#roles.set(name, rights);
    // One role names the same keys by ranges, so the checker judges both kinds of rules.
    const hasRanges = name === 'guest';
    const allow = prefixes.map((prefix): Rule => {
      const keys = hasRanges && prefix !== '' ? { start: prefix, end: prefix.replace(':', '%3B') } : { prefix };
      return { ...keys, rights: rights.write.length > 0 ? ['read', 'write'] : ['read'] };
    });
    return this.#change(ADMINISTRATOR, { what: 'role', role: { name, allow } });
  }

  #setUser(name: string): Promise<void> {
    const { prng } = this.#options;
    const roles = prng.pick([[], ['clerk'], ['guest'], ['clerk', 'guest'], [ADMIN_ROLE.name]]);
    if (!this.#users.has(name)) this.#endLogins([name]);
    this.#users.set(name, roles);
    return this.#change(ADMINISTRATOR, { what: 'user', name, roles });
  }

  #removeUser(name: string): Promise<void> {
    this.#users.delete(name);
    return this.#change(ADMINISTRATOR, { what: 'no-user', name });
  }

  async #turn(isOn: boolean): Promise<void> {
    this.#isOn = isOn;
    this.needsAllNodes = isOn;
    await this.#change(ADMINISTRATOR, { what: 'enabled', isEnabled: isOn });
    this.needsAllNodes = false;
  }

  #revokeLogin(user: string): Promise<void> {
    const login = this.#logins.get(user)?.at(-1);
    if (login === undefined || !this.#users.has(user)) return Promise.resolve();
    this.#endLogins([user]);
    const until = { nowMs: KEYS_BEGIN_MS, expiresAtMs: LOGIN_ENDS_MS };
    return this.#change(ADMINISTRATOR, { what: 'no-token', id: `login-${login.number}`, ...until });
  }

  #renewKey(isOnly: boolean): Promise<void> {
    if (isOnly) this.#endLogins([...this.#users.keys()]);
    return this.#change(ADMINISTRATOR, { what: 'key', key: this.#newKey(), isOnly });
  }

  #newKey(): SigningKey {
    const { prng } = this.#options;
    const seed = Buffer.from(Uint32Array.from({ length: 8 }, () => prng.uint32()).buffer).toString('base64url');
    return { id: `key-${this.#nextKey}`, seed, createdAtMs: KEYS_BEGIN_MS + this.#nextKey++ };
  }

  // --- Logins.

  /** These users have to log in again. */
  #endLogins(users: readonly string[]): void {
    for (const user of users) this.#valid.set(user, this.#nextLogin++);
    if (users.includes(ADMINISTRATOR)) this.#options.cluster.loggedInMs = Infinity;
  }

  /** Logs in each user who has no valid login. Returns false if the administrator could not log in. */
  #logIn(): boolean {
    const { cluster, prng, scheduler } = this.#options;
    const nodes = cluster.hosts.flatMap(({ running }) => {
      const known = running?.node.access.known;
      return known?.epoch === this.#epoch ? [known] : [];
    });
    if (nodes.length === 0) return false;
    const known = prng.pick(nodes);
    for (const { name, since } of known.set!.users) {
      const number = this.#valid.get(name)!;
      const logins = this.#logins.get(name) ?? [];
      if (name === 'cert' || logins.at(-1)?.number === number) continue;
      const token = known.tokenFor(name, `login-${number}`, LOGIN_ENDS_MS, since);
      this.#logins.set(name, [...logins, { number, token }]);
    }
    // It may have to wait for a node that is paused and has an earlier request.
    cluster.loggedInMs = Math.min(cluster.loggedInMs, scheduler.nowMs);
    return true;
  }

  // --- Asking.

  get #state(): AccessState {
    const users = [...this.#users].map(([name, roles]) => {
      const rights = roles.map((role) => this.#roles.get(role)!);
      const read = rights.flatMap((each) => each.read);
      const write = rights.flatMap((each) => each.write);
      return [name, { read, write, login: this.#valid.get(name)! }] as const;
    });
    return { isOn: this.#isOn, users: new Map(users) };
  }

  /** Retries until the change is stored. Then each user whose login was revoked logs in again. */
  async #change(by: string, change: AccessChange): Promise<void> {
    const { history, scheduler, reached } = this.#options;
    const seen: Seen = {
      state: this.#state,
      invoked: history.point(),
      returned: Infinity,
      heard: Infinity,
      epoch: Infinity,
      pending: [],
      removed: [],
    };
    history.accessChanges.push(seen);
    void this.#listen(seen);
    for (;;) {
      const stored = await this.#calls.ask(({ access }) => access.change(by, change));
      if (stored !== null) {
        seen.removed = this.#removed(stored.epoch);
        seen.pending = [...stored.pending, ...seen.removed];
        seen.returned = history.point();
        this.#epoch = seen.epoch = stored.epoch;
        seen.heard = Math.min(seen.heard, seen.returned);
        reached.count(`rights changed: ${change.what}`);
        if (stored.pending.length > 0) reached.count('rights changed without all nodes');
        await this.#calls.settled();
        this.#logIn();
        return;
      }
      await scheduler.sleep(RETRY_MS);
    }
  }

  /** The nodes that were removed, perhaps without knowing it. They need not confirm a change. */
  #removed(epoch: number): readonly string[] {
    const { hosts } = this.#options.cluster;
    const areBehind = hosts.filter(({ isLeaving, running }) => {
      return isLeaving && (running?.node.access.known.epoch ?? 0) < epoch;
    });
    return areBehind.map(({ name }) => name);
  }

  /** Records the time at which the first node has the change. */
  async #listen(seen: Seen): Promise<void> {
    const { cluster, history, scheduler } = this.#options;
    const before = this.#epoch;
    while (seen.heard === Infinity) {
      const isHeard = cluster.hosts.some(({ running }) => (running?.node.access.known.epoch ?? 0) > before);
      if (isHeard) seen.heard = history.point();
      else await scheduler.sleep(LISTEN_MS);
    }
  }
}
