// Cairn has role-based access control (RBAC): users have roles, and roles give rights on key
// prefixes. Every node must enforce a change, though none may ask another one per request. So
// users, roles and tokens are one cluster setting. The leader of the meta group checks the caller's
// right again and stores a change by compare-and-swap. A barrier then waits until all nodes have
// applied it. authenticator.ts enforces the setting, and freshness.ts bounds how stale it can be.
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { principalOf, rolesField, userField, type Principal } from '../../base/principal.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { revisionToMs } from '../../base/times.ts';
import type { Timer } from '../../ports/clock.ts';
import { barrier } from '../../replication/cluster/barrier.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { everyOnMetaLeader } from '../../replication/cluster/jobs.ts';
import { RpcEndpoint, withLeader } from '../../replication/cluster/leader-rpc.ts';
import { isSettingInTail, type Setting, type Settings } from '../../replication/cluster/settings.ts';
import type { SyncDisk } from '../../ports/disk.ts';
import {
  AUTH_CONFIG,
  changed,
  isOwn,
  noAdministrator,
  type AccessChange,
  type AuthConfig,
  type SigningKey,
} from './auth-config.ts';
import { Authenticator, type AuthenticatorOptions } from './authenticator.ts';
import { AccessFreshness } from './freshness.ts';
import { ACCESS, type AccessResponse, type AccessRequest } from './requests.ts';
import { UsersMark } from './users-mark.ts';

/** By default no client needs a token, until the cluster turns authentication on. */
export interface AccessConfig extends Partial<
  Pick<AuthenticatorOptions, 'isForced' | 'expectsUsers' | 'maxAgeMs' | 'foreign'>
> {
  /** The node creates the first administrator (first-administrator.ts), and is not ready until a user exists. */
  readonly createsAdministrator?: boolean;
}

export interface AccessOptions extends ClusterContext {
  readonly settings: Settings;
  readonly clusterId: string;
  readonly disk: { readonly blocking: SyncDisk };
  readonly dataDir: string;
  /** This node has not received the cluster's settings yet. */
  readonly isJoining: boolean;
  readonly access?: AccessConfig;
}

/** A change that was stored. */
export interface Stored {
  readonly epoch: number;
  /** The nodes that have not confirmed the change. They catch up, or reject requests after `--auth-max-age`. */
  readonly pending: readonly string[];
}

const DEFAULTS = { isForced: false, maxAgeMs: 60_000, foreign: null };
const ASK_MS = 2000;
/** How long a change waits for the nodes. */
const KNOWN_MS = 1000;
const KEY_CHECK_INTERVAL_MS = 1000;
const MAX_KEY_AGE_MS = 90 * 24 * 3_600_000;

/** Changes of users, roles and tokens. `Authenticator` says what they allow. */
export class Access {
  readonly known: Authenticator;
  readonly #options: AccessOptions;
  readonly #endpoint: RpcEndpoint<AccessRequest, AccessResponse>;
  readonly #setting: Setting<AuthConfig>;
  readonly #freshness: AccessFreshness;
  /** Concurrent updates of this node would only conflict with each other. */
  readonly #updating = new Semaphore(1);
  #keyRotation: Timer | null = null;

  private constructor(options: AccessOptions, setting: Setting<AuthConfig>, known: Authenticator) {
    this.known = known;
    this.#options = options;
    this.#setting = setting;
    this.#endpoint = new RpcEndpoint(options, ACCESS, ASK_MS, (request) => this.handle(request));
    this.#freshness = new AccessFreshness({ ...options, setting, known });
  }

  /** Reads the users and roles that this node has, and follows their changes. */
  static async open(options: AccessOptions): Promise<Access> {
    const { host, clock, clusterId, settings, disk, dataDir, logger } = options;
    const known = new Authenticator({
      ...DEFAULTS,
      ...options.access,
      clusterId,
      isBehind: isSettingInTail(host.meta, AUTH_CONFIG) || options.isJoining,
      // Tokens expire by the cluster's time. A node whose clock is ahead would refuse all logins.
      clock: { wallMs: () => host.clusterClocks.wallMs, monotonicMs: () => clock.monotonicMs() },
    });
    const marker = new UsersMark(disk.blocking, dataDir, logger);
    let access: Access | null = null;
    const setting = await settings.open(AUTH_CONFIG, (config) => {
      if (config.users.length > 0) marker.set();
      known.changed(config);
      if (access !== null) access.#freshness.settingChanged();
    });
    // If a table or the end of the log is lost, the node must not conclude that there are no users.
    if (marker.isSet && !known.hasUsers) known.forgot(setting.isUnreadable);
    access = new Access(options, setting, known);
    return access;
  }

  start(): void {
    this.#freshness.start();
    this.#keyRotation = everyOnMetaLeader(this.#options, KEY_CHECK_INTERVAL_MS, () => this.#rotateOldKey());
  }

  close(): void {
    this.#freshness.close();
    this.#keyRotation?.cancel();
  }

  /** Why this node is not ready to authenticate clients, or null. */
  get problem(): CairnError | null {
    const { access, settings } = this.#options;
    if (!access?.createsAdministrator || this.known.hasUsers || settings.role.isMirror) return this.known.problem;
    return (
      this.known.problem ??
      new CairnError(
        'not_ready',
        'this node is not ready, because the cluster has not yet created the user "admin" from ' +
          '--admin-password-file; retry',
      )
    );
  }

  /** Returns the current users and roles, as a linearizable read. */
  async latest(): Promise<AuthConfig | null> {
    return this.#setting.read();
  }

  /** Throws `read_only` on a mirror, which has its users from its source. */
  refuseOnMirror(): void {
    this.#setting.refuseOnMirror();
  }

  /** Throws `read_only` on an edge, which can neither compare a password nor sign a token. */
  refuseOnEdge(): void {
    const { settings } = this.#options;
    if (settings.role.isEdge) settings.refuseOnMirror('a login with a password');
  }

  /** Resolves when the change is stored, and all nodes have applied it or `KNOWN_MS` have passed. */
  async change(by: Principal, wanted: AccessChange): Promise<Stored> {
    // With two changes, the cluster would be open between them, and would stay open after a crash there.
    const enables = wanted.what === 'administrator' && this.known.isAwaitingUsers;
    const change = enables ? { ...wanted, enables } : wanted;
    this.refuseOnMirror();
    if (change.what === 'enabled' && change.isEnabled) await this.#mustAllKnowUsers();
    const { epoch } = await this.#setting.submit(this.#endpoint, (epoch) => changeRequest(by, change, epoch));
    // A node that knows a user rejects requests until it has confirmed its copy once (freshness.ts).
    return { epoch, pending: await this.#pendingNodes(epoch, change.what === 'administrator') };
  }

  /**
   * Like `change`, for a change that depends on the current users and roles. After a conflict, `plan` runs again on the
   * newer version, so no update is lost. A change whose outcome is unknown is not repeated, because `plan` would take
   * its own result for a conflict. Use `change` to enable authentication.
   */
  async update(by: Principal, plan: (current: AuthConfig) => AccessChange): Promise<Stored> {
    const attempt = async (leader: string): Promise<AccessResponse | CairnError> => {
      const current = await this.#setting.latest();
      if (current === null) throw noAdministrator();
      const change = plan(current);
      this.refuseOnMirror();
      return this.#endpoint.call(leader, changeRequest(by, change, current.epoch)).catch(unknownOutcomeOrThrow);
    };
    const { meta } = this.#options.host;
    const outcome = await withLeader(this.#options, meta, (leader) => this.#updating.run(() => attempt(leader)));
    if (outcome instanceof CairnError) throw outcome;
    return { epoch: outcome.epoch, pending: await this.#pendingNodes(outcome.epoch) };
  }

  /**
   * A node that knows of no users keeps serving while it is cut off, so that a cluster without
   * authentication can be read without a quorum. So every node must know the users before authentication is
   * turned on.
   */
  async #mustAllKnowUsers(): Promise<void> {
    const set = await this.latest();
    if (set === null || set.isEnabled) return;
    const missing = await this.#pendingNodes(set.epoch);
    if (missing.length === 0) return;
    const nodes = missing.join(', ');
    const text = `every node must confirm that it knows the users; ${nodes} has not, and could admit anonymous clients`;
    const advice =
      'try again when that node runs and reaches the other nodes, or if it is gone for good, ' +
      'remove it with `cairn node remove`';
    throw new CairnError('access_refused', `${text}; ${advice}`);
  }

  /** The nodes that do not know these rights after `KNOWN_MS`, or that lack a required first confirmation. */
  async #pendingNodes(epoch: number, needsConfirmation = false): Promise<readonly string[]> {
    const { nodeId, others, clock, roundTrips } = this.#options;
    const timeoutMs = KNOWN_MS + 2 * roundTrips.longestMs;
    const { pending } = await barrier(clock, [nodeId, ...others()], timeoutMs, async (node, leftMs) => {
      const known = await this.#endpoint.call(node, { kind: 'known' }, leftMs);
      if (known.epoch < epoch)
        throw new CairnError(
          'not_ready',
          `node "${node}" has not applied version ${epoch} of the users and roles yet; retry`,
        );
      if (needsConfirmation && known.ageMs === null)
        throw new CairnError(
          'not_ready',
          `node "${node}" has not confirmed yet that its users and roles are current; retry`,
        );
    });
    return pending;
  }

  /** Answers another node, or this one. */
  async handle(request: AccessRequest): Promise<AccessResponse> {
    if (request.kind === 'known') return { epoch: this.known.epoch, ageMs: this.known.ageMs };
    const { by, roles, change, epoch } = request;
    const set = await this.#setting.compareAndSwap(epoch, (current) => {
      // The other node may not have heard that this user has lost its rights.
      const identity = by === '' ? null : this.known.ofUser(principalOf(by, roles));
      const refusal = isOwn(by, change, current) ? identity?.refusal() : identity?.clusterRefusal('admin');
      if (refusal) throw refusal;
      return changed(current, change, this.#nowMs);
    });
    return { epoch: set?.epoch ?? 0 };
  }

  /**
   * The lower of the revision clock and the wall clock. Revisions stay ahead after a single node had a
   * wrong clock. The wall clock may be wrong until this node has compared it with the clocks of other
   * nodes.
   */
  get #nowMs(): number {
    const { host } = this.#options;
    return Math.min(revisionToMs(host.now()), host.clusterClocks.wallMs);
  }

  /**
   * The leader of the meta group replaces the key that signs tokens when it is 90 days old. A standby
   * does that only after its promotion.
   */
  async #rotateOldKey(): Promise<void> {
    const { settings, clock, logger } = this.#options;
    if (settings.role.isMirror) return;
    const key = this.known.set?.keys.at(-1);
    if (!this.known.isRequired || key === undefined || clock.wallMs() - key.createdAtMs < MAX_KEY_AGE_MS) return;
    const change = { what: 'key', key: this.newKey(), isOnly: false } as const;
    await this.handle({ kind: 'change', by: '', epoch: this.known.epoch, change });
    logger.info({}, 'the cluster signs tokens with a new key');
  }

  newKey(): SigningKey {
    return { id: this.randomText(6), seed: this.randomText(32), createdAtMs: this.#options.clock.wallMs() };
  }

  /** Random bytes in base64url. */
  randomText(length: number): string {
    const bytes = new Uint8Array(length);
    this.#options.random.fill(bytes);
    return Buffer.from(bytes).toString('base64url');
  }
}

function changeRequest(by: Principal, change: AccessChange, epoch: number): AccessRequest {
  return { kind: 'change', by: userField(by)!, roles: rolesField(by), change, epoch };
}

function unknownOutcomeOrThrow(thrown: unknown): CairnError {
  const error = errorOrThrow(thrown);
  if (error.code === 'deadline_exceeded' || error.extra?.['outcome'] === 'unknown') return error;
  throw error;
}
