// A node checks rights against its own copy of the users and roles. If it is cut off, it would
// accept a revoked token for ever. So the copy is a lease with bounded staleness: a linearizable
// read of the setting renews it, and after `--auth-max-age` without one the node refuses requests
// (rule rights-have-bounded-staleness).
import { CairnError } from '../../base/errors.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Setting } from '../../replication/cluster/settings.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { Timer } from '../../ports/clock.ts';
import type { AuthConfig } from './auth-config.ts';
import type { Authenticator } from './authenticator.ts';
import { ACCESS } from './requests.ts';

export interface AccessFreshnessOptions extends Pick<ClusterContext, 'clock' | 'others' | 'ask'> {
  readonly setting: Pick<Setting<AuthConfig>, 'latest'>;
  readonly known: Authenticator;
}

const TICK_MS = 1000;
/** The tick while the node refuses requests because its copy may be stale. */
const HURRIED_TICK_MS = 50;
const MAX_PAUSE_MS = 400;
/**
 * A node confirms its copy this often, or four times per `--auth-max-age` if that is more often.
 */
const CONFIRM_MS = 5000;
/** The timeout of one confirmation. The leader may change, and never respond. */
const ROUND_MS = 1000;

/** Confirms regularly that this node has applied all changes of users, roles and tokens. */
export class AccessFreshness {
  readonly #options: AccessFreshnessOptions;
  #timer: Timer | null = null;
  #confirmedMs = -Infinity;
  #isConfirming = false;
  /** The pause after a round that fails. */
  #pauseMs = HURRIED_TICK_MS;
  /** Counts the calls to other nodes, which are asked in turn. */
  #peerCalls = 0;
  #isClosed = false;

  constructor(options: AccessFreshnessOptions) {
    this.#options = options;
  }

  start(): void {
    this.#tick();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /**
   * Starts a round at once if the node rejects requests. A new node may learn of the first user while its first round,
   * which began before there was a leader, still waits for its timeout. Overlapping rounds are harmless.
   */
  settingChanged(): void {
    if (this.#timer === null || this.#options.known.problem === null) return;
    this.#isConfirming = false;
    this.#tickIn(0);
  }

  #tick(): void {
    if (this.#isClosed) return;
    const { known } = this.#options;
    known.tick();
    this.#confirm();
    // With a short `--auth-max-age`, a round whose response is lost must leave time for another round.
    const tickMs = known.hasUsers ? Math.min(TICK_MS, known.maxAgeMs / 4) : TICK_MS;
    this.#tickIn(known.problem === null ? tickMs : HURRIED_TICK_MS);
  }

  #tickIn(delayMs: number): void {
    if (this.#isClosed) return;
    this.#timer?.cancel();
    this.#timer = this.#options.clock.setTimer(delayMs, () => this.#tick());
  }

  /** A ReadIndex round of the meta group shows that this node has applied all changes. */
  #confirm(): void {
    const { clock, known, setting } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#isConfirming || nowMs - this.#confirmedMs < Math.min(CONFIRM_MS, known.maxAgeMs / 4)) return;
    this.#isConfirming = true;
    void succeedsWithin(clock, setting.latest(), ROUND_MS).then((isConfirmed) => {
      this.#isConfirming = false;
      if (isConfirmed) {
        this.#confirmedMs = nowMs;
        this.#pauseMs = HURRIED_TICK_MS;
        known.confirmed(nowMs);
        return;
      }
      void this.#confirmThroughPeer();
      // Retry soon, before the cached roles pass `--auth-max-age`. Back off, so that retries do not
      // overload a slow link.
      if (known.hasUsers) this.#tickIn(this.#pauseMs);
      this.#pauseMs = Math.min(2 * this.#pauseMs, MAX_PAUSE_MS);
    });
  }

  /**
   * Another node may reach the leader of the meta group when this one can't. If this node refused
   * all requests then, the partitions that it leads would take no writes.
   */
  async #confirmThroughPeer(): Promise<void> {
    const { clock, known, others, ask } = this.#options;
    const nodes = others();
    if (!known.hasUsers || nodes.length === 0) return;
    const askedMs = clock.monotonicMs();
    try {
      const node = nodes[this.#peerCalls++ % nodes.length]!;
      const { epoch, ageMs = null } = await ask(ACCESS, node, { kind: 'known' }, ROUND_MS);
      if (ageMs !== null && known.epoch >= epoch) known.confirmed(askedMs - ageMs);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
    }
  }
}
