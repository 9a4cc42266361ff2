// A source that was down, paused or cut off can't know whether a standby was promoted by force meanwhile. Its feeds,
// backup and triggers would publish obsolete data, such as the expiry of a lease that was renewed at the new source
// (rule former-sources-hold-their-jobs). The writes that it acknowledges would be lost.
//
// So after such an absence each node holds these jobs and its writes until all listed standbys follow again. A standby
// may be dead, so the hold has a timeout, which is long enough for the fence of a promoted standby to arrive. While a standby does not
// follow, a node with `--mirror-from` also asks those addresses. If a cluster there continues this source's lineage,
// the hold has no timeout.
//
// Clients wait for their writes, so the hold on writes also ends if another node accepts writes, or if the only standby
// responds that it is still a mirror.

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { REVISIONS_PER_MS, type Revision } from '../../../base/times.ts';
import { every } from '../../../replication/cluster/jobs.ts';
import type { JobHold } from '../../../replication/cluster/mirror-role.ts';
import { sleep, succeedsWithin } from '../../../ports/backoff.ts';
import type { Timer } from '../../../ports/clock.ts';
import { FENCE_OUTCOMES } from './fence-calls.ts';
import type { LivenessCheck } from './liveness-check.ts';
import type { MirrorContext } from '../context.ts';

const TICK_MS = 1000;
const POLL_MS = 100;
/** A node was absent if it has not run, or has known no leader of the meta group, for this long. */
const MIN_ABSENCE_MS = 3000;
/** A promoted standby repeats its fence every second, but an attempt to connect may last 5 seconds. */
const MAX_HOLD_MS = 8000;
/** A standby counts as following while its listed watermark is at most this old. */
const MAX_LAG_MS = 5000;
/** A retry waits this long for the answers of the standbys. */
const ANSWER_TIMEOUT_MS = 1000;
/**
 * The polling interval for a standby that responds. Such a standby only lags, and would send a fence if it were
 * promoted.
 */
const ASK_AGAIN_MS = 10_000;
/** This request changes nothing, and tells whether a cluster continues the caller's lineage. */
const LINEAGE_CHECK = { successorId: '0', isCheck: true };
/** The router retries a write after `not_ready`, until the request timeout. */
const WRITES_WAIT = new CairnError(
  'not_ready',
  'this source has just returned, and is checking whether a standby was promoted in its place; retry',
);

export class SourceCheck implements JobHold {
  readonly #context: MirrorContext;
  readonly #liveness: LivenessCheck;
  #timer: Timer | null = null;
  /** The last tick with a leader. The revision clock, unlike the monotonic one, counts the suspension of a machine. */
  #presentAt: Revision = 0;
  /** The end of the last absence. */
  #returned = { revision: 0, atMs: -Infinity, mayWrite: false };
  #answeredMs = -Infinity;
  /** The address of a cluster that continues this source's lineage. */
  #successor: string | null = null;
  #isRunning = false;

  constructor(context: MirrorContext, liveness: LivenessCheck) {
    this.#context = context;
    this.#liveness = liveness;
  }

  /** Call it when the node starts or stops, and after a change of the role or the standbys. */
  reconcile(isRunning: boolean): void {
    const { host, clock, writer } = this.#context;
    writer.hold = this.#hasStandbys ? () => this.writeRefusal() : null;
    if (!isRunning || !this.#hasStandbys) {
      this.#timer?.cancel();
      this.#timer = this.#successor = null;
    } else if (this.#timer === null) {
      // A promotion or a first standby is not an absence. A node start is an absence, even if the list is loaded later.
      if (this.#isRunning) this.#presentAt = host.now();
      this.#returned.mayWrite = this.#context.role.isSource;
      this.#timer = every(clock, TICK_MS, () => this.#tick());
    }
    if (isRunning && !this.#isRunning) this.#markReturn();
    this.#isRunning = isRunning;
  }

  get isPossible(): boolean {
    return this.#hasStandbys || this.replacement !== null;
  }

  get reason(): string | null {
    return (
      this.replacement ??
      (this.#isWaiting ? 'this source is checking whether a standby was promoted in its place' : null)
    );
  }

  /** A message for operators if a forced promotion has replaced this cluster as the source. Otherwise null. */
  get replacement(): string | null {
    const { fence } = this.#context.role.state;
    if (fence?.isForced === true) {
      return `the standby ${JSON.stringify(fence.successor)} was promoted by force, so this cluster may have writes that the source lacks`;
    }
    if (this.#successor === null) return null;
    const found = `the standby at ${this.#successor} was promoted, so this cluster rejects writes, and its feeds, backup and triggers wait`;
    return `${found}. If this cluster is to stay the source, stop that standby and run \`cairn mirror forget NAME\` here`;
  }

  /** Returns why this node may not execute a write now, or null. */
  writeRefusal(): CairnError | null {
    if (!this.#hasStandbys) return null;
    // A write does not wait for the next tick to begin the check.
    if (this.#isAbsent && this.#timer !== null) this.#tick();
    if (this.#successor !== null) return new CairnError('unavailable', this.replacement!);
    return this.#isAbsent || (!this.#returned.mayWrite && this.#isWaiting) ? WRITES_WAIT : null;
  }

  async pass(isRetry: boolean): Promise<void> {
    const { clock } = this.#context;
    // The previous attempt may have failed during a network partition that has healed since the last tick.
    if (isRetry && this.#isStandbyMissing) await succeedsWithin(clock, this.#ask(), ANSWER_TIMEOUT_MS);
    while (this.replacement === null && this.#isWaiting) {
      await sleep(clock, POLL_MS);
      if (!this.#isRunning) throw new CairnError('shutting_down', 'the node is shutting down');
    }
    if (this.replacement !== null) throw new CairnError('unavailable', this.replacement);
  }

  get #hasStandbys(): boolean {
    return !this.#context.role.isMirror && this.#context.standbys.all.length > 0;
  }

  /** This is computed on demand, because after a pause of the process a job may run before the next tick. */
  get #isAbsent(): boolean {
    return this.#context.host.now() - this.#presentAt > MIN_ABSENCE_MS * REVISIONS_PER_MS;
  }

  get #isStandbyMissing(): boolean {
    if (!this.#hasStandbys) return false;
    const { host, standbys } = this.#context;
    const expected = Math.max(this.#returned.revision, host.now() - MAX_LAG_MS * REVISIONS_PER_MS);
    return standbys.all.some(({ revision }) => revision < expected);
  }

  get #isWaiting(): boolean {
    if (!this.#hasStandbys) return false;
    const isRecent = this.#context.clock.monotonicMs() - this.#returned.atMs < MAX_HOLD_MS;
    return this.#isAbsent || (isRecent && this.#isStandbyMissing);
  }

  #tick(): void {
    const { host, clock } = this.#context;
    if (host.leaderOf(host.meta) === null) return;
    if (this.#isAbsent) this.#markReturn();
    this.#presentAt = host.now();
    if (this.#isWaiting && !this.#returned.mayWrite) void this.#askPeers();
    if (!this.#isStandbyMissing) this.#successor = null;
    else if (clock.monotonicMs() - this.#answeredMs >= ASK_AGAIN_MS) void this.#ask();
  }

  #markReturn(): void {
    const { host, clock } = this.#context;
    this.#returned = { revision: host.now(), atMs: clock.monotonicMs(), mayWrite: false };
    this.#answeredMs = -Infinity;
  }

  /** If only this node was absent, its cluster has kept accepting writes, so holding them here would protect nothing. */
  async #askPeers(): Promise<void> {
    const returned = this.#returned;
    if ((await this.#liveness.run()).isAnyServing) returned.mayWrite = true;
  }

  /** Resolves when all addresses have answered or failed. */
  async #ask(): Promise<void> {
    const { link, role, standbys, clock, logger, requestTimeoutMs } = this.#context;
    if (link === null || this.#successor !== null) return;
    const historyId = role.state.history!.id;
    const returned = this.#returned;
    const calls = link
      .callEach({ historyId, fence: LINEAGE_CHECK }, requestTimeoutMs)
      .map(async ({ endpoint, answer }) => {
        const result = await answer.catch(errorOrThrow);
        if (result instanceof CairnError) return false;
        const isCurrent = this.#hasStandbys && role.state.history?.id === historyId;
        const outcome = result.fenced?.outcome;
        if (outcome === FENCE_OUTCOMES.mirror && standbys.all.length === 1) returned.mayWrite = true;
        if (outcome === FENCE_OUTCOMES.superseded && isCurrent && this.#successor === null) {
          this.#successor = endpoint;
          logger.error(
            { reason: this.replacement },
            'a standby was promoted to replace this cluster; point the clients at that standby',
          );
        }
        return true;
      });
    if ((await Promise.all(calls)).every(Boolean)) this.#answeredMs = clock.monotonicMs();
  }
}
