import { CairnError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { bugPlanted } from '../base/mutations.js';
import { principalOf, rolesField, userField, type Principal } from '../base/principal.js';
import { revisionToMs } from '../base/times.js';
import { requireFeature, type Features } from '../base/versions.js';
import type { GroupHost } from '../groups/group-host.js';
import { callMetaLeader, latestOf } from '../cluster/ask-leader.js';
import type { MetaDocument } from '../cluster/settings.js';
import type { PeerCall } from '../peers/rpc.js';
import { Backoff, succeedsWithin } from '../ports/backoff.js';
import type { Clock, Timer } from '../ports/clock.js';
import type { Random } from '../ports/random.js';
import { changed, hasLongSubject, isOwn, type AccessChange, type AuthConfig, type SigningKey } from './auth-config.js';
import type { Authenticator } from './authenticator.js';
import { ACCESS, type AccessAnswer, type AccessRequest } from './requests.js';

export interface AccessOptions {
  readonly nodeId: string;
  readonly host: GroupHost;
  readonly document: MetaDocument<AuthConfig>;
  readonly known: Authenticator;
  /** The other nodes of the cluster. */
  readonly others: () => readonly string[];
  readonly features: Features;
  readonly ask: PeerCall;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly requestTimeoutMs: number;
}

/** A change that was stored. */
export interface Stored {
  readonly epoch: number;
  /** Nodes that have not confirmed it. They follow, or refuse requests after `--auth-max-age`. */
  readonly pending: readonly string[];
}

const TICK_MS = 1000;
/** While the node refuses requests because it may not know the newest rights. */
const HURRIED_TICK_MS = 50;
const LONGEST_PAUSE_MS = 400;
/** So often each node makes sure that it knows the newest rights, or four times in `--auth-max-age`. */
const CONFIRM_MS = 5000;
/** The leader may change, and never answer. */
const ROUND_MS = 1000;
const ASK_MS = 2000;
/** How long a change waits for the nodes. */
const KNOWN_MS = 1000;
const FIRST_PAUSE_MS = 10;
const LAST_PAUSE_MS = 100;
const NEW_KEY_MS = 90 * 24 * 3_600_000;

/** Changes of users, roles and tokens. `Authenticator` says what they allow. */
export class Access {
  readonly known: Authenticator;
  readonly #options: AccessOptions;
  #timer: Timer | null = null;
  #askedMs = -Infinity;
  #isConfirming = false;
  /** Until the next round, if one fails. */
  #pauseMs = HURRIED_TICK_MS;
  /** To other nodes, which are asked in turn. */
  #questions = 0;
  #isClosed = false;

  constructor(options: AccessOptions) {
    this.#options = options;
    this.known = options.known;
  }

  start(): void {
    this.#tick();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** The newest set, as linearizable reads are. */
  async latest(): Promise<AuthConfig | null> {
    return latestOf(this.#options, this.#options.document);
  }

  /** Resolves when it is stored, and all nodes know it or `KNOWN_MS` have passed. */
  async change(by: Principal, change: AccessChange): Promise<Stored> {
    if (change.what === 'user' && hasLongSubject(change.name)) {
      const what = 'a user name with a space or more than 100 characters behind its "#"';
      requireFeature(this.#options.features, 'long-subjects', what);
    }
    if (change.what === 'enabled' && change.isEnabled) await this.#mustAllKnowUsers();
    const { nodeId, host, ask, document } = this.#options;
    const sender = { by: userField(by)!, roles: rolesField(by) };
    const { epoch } = await callMetaLeader(this.#options, host.meta, '', async (leader) => {
      const request = { kind: 'change', ...sender, change, epoch: (await document.latest())?.epoch ?? 0 } as const;
      return leader === nodeId ? this.handle(request) : ask(ACCESS, leader, request, ASK_MS);
    });
    return { epoch, pending: bugPlanted('access-answered-early') ? [] : await this.#pendingNodes(epoch) };
  }

  /**
   * A node that knows of no users goes on serving when it hears nothing, so that a cluster without
   * authentication can be read without a quorum. So it must have heard of them before strangers are refused.
   */
  async #mustAllKnowUsers(): Promise<void> {
    const set = await this.latest();
    if (set === null || set.isEnabled || bugPlanted('access-enabled-unheard')) return;
    const missing = await this.#pendingNodes(set.epoch);
    if (missing.length === 0) return;
    const nodes = missing.join(', ');
    const text = `expected every node to confirm that it knows the users; ${nodes} has not, and could let strangers in`;
    const advice =
      'try again when it runs and reaches the others, or if it is gone for good, remove it with `cairn node remove`';
    throw new CairnError('access_refused', `${text}; ${advice}`);
  }

  /** The nodes that do not know these rights after `KNOWN_MS`. */
  async #pendingNodes(epoch: number): Promise<readonly string[]> {
    const nodes = [this.#options.nodeId, ...this.#options.others()];
    const confirmed = await Promise.all(nodes.map((node) => this.#isKnownAt(node, epoch)));
    return nodes.filter((_, i) => !confirmed[i]);
  }

  async #isKnownAt(node: string, epoch: number): Promise<boolean> {
    const { nodeId, clock, ask } = this.#options;
    const attempts = new Backoff(clock, KNOWN_MS, FIRST_PAUSE_MS, LAST_PAUSE_MS);
    for (;;) {
      try {
        const known = node === nodeId ? this.known : await ask(ACCESS, node, { kind: 'known' }, attempts.leftMs);
        if (known.epoch >= epoch) return true;
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
      }
      if (attempts.areOver) return false;
      await attempts.pause();
    }
  }

  /** Answers another node, or this one. */
  async handle(request: AccessRequest): Promise<AccessAnswer> {
    if (request.kind === 'known') return { epoch: this.known.epoch, ageMs: this.known.ageMs };
    const { by, roles, change, epoch } = request;
    const set = await this.#options.document.change((current) => {
      if ((current?.epoch ?? 0) !== epoch) {
        throw new CairnError(
          'not_ready',
          `expected rights ${epoch}, found ${current?.epoch ?? 0}: they have just changed`,
        );
      }
      // The other node may not have heard that this user has lost its rights.
      const identity = by === '' ? null : this.known.ofUser(principalOf(by, roles));
      const refusal = isOwn(by, change, current) ? identity?.refusal() : identity?.clusterRefusal('admin');
      if (refusal) throw refusal;
      return changed(current, change, this.#nowMs);
    });
    return { epoch: set?.epoch ?? 0 };
  }

  /**
   * The lower of two clocks. Revisions stay ahead after a node alone had a wrong clock. The wall clock may be
   * wrong until this node has heard those of others.
   */
  get #nowMs(): number {
    const { host } = this.#options;
    return Math.min(revisionToMs(host.now()), host.clusterClocks.wallMs);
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

  // --- What happens by itself.

  #tick(): void {
    if (this.#isClosed) return;
    this.known.tick();
    this.#confirm();
    if (this.known.isRequired) this.#renewKey();
    this.#tickIn(this.known.problem === null ? TICK_MS : HURRIED_TICK_MS);
  }

  #tickIn(delayMs: number): void {
    if (this.#isClosed) return;
    this.#timer?.cancel();
    this.#timer = this.#options.clock.setTimer(delayMs, () => this.#tick());
  }

  /** A ReadIndex round of the meta group shows that this node has applied all changes. */
  #confirm(): void {
    const { clock, known, document } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#isConfirming || nowMs - this.#askedMs < Math.min(CONFIRM_MS, known.maxAgeMs / 4)) return;
    this.#isConfirming = true;
    void succeedsWithin(clock, document.latest(), ROUND_MS).then((isConfirmed) => {
      this.#isConfirming = false;
      if (isConfirmed) {
        this.#askedMs = nowMs;
        this.#pauseMs = HURRIED_TICK_MS;
        known.confirmed(nowMs);
        return;
      }
      void this.#askAnother();
      // The group may just have changed its leader. Half a second later the rights may be too old. But a slow link
      // must not get ever more to carry.
      if (known.hasUsers) this.#tickIn(this.#pauseMs);
      this.#pauseMs = Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS);
    });
  }

  /**
   * Another node may hear the leader of the group when this one can't. If this one refused all requests then, the
   * partitions that it leads would take no writes.
   */
  async #askAnother(): Promise<void> {
    const { clock, known, others, ask } = this.#options;
    const nodes = others();
    if (!known.hasUsers || nodes.length === 0) return;
    const askedMs = clock.monotonicMs();
    try {
      const node = nodes[this.#questions++ % nodes.length]!;
      const { epoch, ageMs = null } = await ask(ACCESS, node, { kind: 'known' }, ROUND_MS);
      if (ageMs !== null && known.epoch >= epoch) known.confirmed(askedMs - ageMs);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
    }
  }

  /** The leader of the meta group makes a new key now and then. */
  #renewKey(): void {
    const { host, clock, logger } = this.#options;
    const key = this.known.set?.keys.at(-1);
    if (key === undefined || !host.meta.isServing || clock.wallMs() - key.createdAtMs < NEW_KEY_MS) return;
    const request = { kind: 'change', by: '', epoch: this.known.epoch } as const;
    this.handle({ ...request, change: { what: 'key', key: this.newKey(), isOnly: false } }).then(
      () => logger.info({}, 'the cluster signs tokens with a new key'),
      (error: unknown) => {
        if (!(error instanceof CairnError)) throw error;
      },
    );
  }
}
