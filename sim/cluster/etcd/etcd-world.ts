import { CairnError } from '../../../src/base/errors.ts';
import { etcdReasonOf } from '../../../src/database/commands/etcd/errors.ts';
import { show, type Call, type Outcome, type Receipt, type Request, type Response } from '../../checkers/etcd/calls.ts';
import type { Ownership } from '../../checkers/etcd/locks.ts';
import { hasKeyspaceRevision } from '../../checkers/etcd/responses.ts';
import { Timeline } from '../../checkers/etcd/timeline.ts';
import type { WatchRecord } from '../../checkers/etcd/watches.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Prng } from '../../prng.ts';
import type { ClientHistory } from '../client-history.ts';
import type { Host, Running } from '../host.ts';
import { arriving } from '../sim-client.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { KeyspaceLog } from './keyspace-log.ts';
import { perform } from './messages.ts';
import { identityAt, performAsUser } from './users.ts';

/** A client that gives up early keeps the keyspace busy while a node hangs. Its call is still recorded when it ends. */
const TIMEOUTS_MS = [200, 200, 2500];
const REFUSED_MS = 5;
const REMEMBERED_REVISIONS = 60;
/** No fault explains these rejections of a valid request. */
const NEVER_RIGHT: ReadonlySet<string> = new Set(['internal', 'protocol_error', 'invalid_key', 'duplicate_key']);
/** The share of requests that may go to a standby, which must reject them until its promotion. */
const ANY_CLUSTER_SHARE = 0.3;
const USER_SHARE = 0.2;
const UNKNOWN: Outcome = { kind: 'unknown' };

/** A second cluster. Both clusters swap their roles with each planned promotion. */
interface Standby {
  readonly cluster: SimCluster;
  /** The last revision of the old source, for each promotion so far. */
  promotions(): readonly number[];
}

export interface EtcdWorldOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  /** Stretches the pauses of the clients, for a run that is longer or has slower links than an ordinary run. */
  readonly slowness: number;
  readonly standby?: Standby;
  /** Records the calls of a user, if the run changes rights. */
  readonly history?: ClientHistory;
}

/** What the clients of the keyspace share: a way to call any node, and the record of everything that they received. */
export class EtcdWorld {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly slowness: number;
  readonly calls: Call[] = [];
  readonly watches: WatchRecord[] = [];
  readonly ownerships: Ownership[] = [];
  /** The highest revisions that clients have received, in ascending order. */
  readonly #revisions = [0];
  readonly #clusters: readonly SimCluster[];
  readonly #logs: readonly KeyspaceLog[];
  readonly #promotions: Standby['promotions'];
  readonly #history: ClientHistory | undefined;

  constructor({ cluster, scheduler, prng, slowness, standby, history }: EtcdWorldOptions) {
    this.scheduler = scheduler;
    this.prng = prng;
    this.slowness = slowness;
    this.#history = history;
    this.#clusters = standby === undefined ? [cluster] : [cluster, standby.cluster];
    this.#logs = this.#clusters.map((each) => new KeyspaceLog(each, scheduler));
    this.#promotions = () => standby?.promotions() ?? [];
  }

  /** The current source. */
  get cluster(): SimCluster {
    return this.#clusters[this.#promotions().length % 2]!;
  }

  anyHost(): Host {
    const { prng } = this;
    return prng.pick((prng.chance(ANY_CLUSTER_SHARE) ? prng.pick(this.#clusters) : this.cluster).hosts);
  }

  /** What each cluster has committed while it was the source. */
  timeline(): Timeline {
    const ends = [...this.#promotions(), Infinity];
    return new Timeline(ends.flatMap((end, i) => this.#logs[i % 2]!.committed(ends[i - 1] ?? 0, end)));
  }

  receipt(): Receipt {
    return {
      ceiling: Math.max(...this.#logs.map(({ ceiling }) => ceiling)),
      historyFloor: Math.max(...this.#logs.map((log) => log.historyFloor())),
    };
  }

  get newestRevision(): number {
    return this.#revisions.at(-1)!;
  }

  recentRevision(): number {
    return this.prng.pick(this.#revisions) || this.newestRevision;
  }

  /** A client has received this revision. No later linearizable response may have a lower revision. */
  received(revision: number): void {
    if (revision > this.newestRevision) this.#revisions.push(revision);
    if (this.#revisions.length > REMEMBERED_REVISIONS) this.#revisions.shift();
  }

  pause(longestMs: number): Promise<void> {
    return this.scheduler.sleep(this.prng.unit() * longestMs * this.slowness);
  }

  count(situation: string, by = 1): void {
    this.cluster.reached.count(`etcd ${situation}`, by);
  }

  /** Records a write that a node may make once on behalf of a client, which never sees the outcome. */
  allow({ name }: Host, request: Request): void {
    const sent = { node: name, request, sentMs: this.scheduler.nowMs, floor: this.newestRevision };
    this.calls.push({ ...sent, outcome: UNKNOWN, ...this.receipt() });
  }

  /** Resolves with null if the request is rejected or times out. */
  async ask(request: Request, host?: Host): Promise<Response | null> {
    const outcome = await this.send(request, host);
    return outcome.kind === 'response' ? outcome : null;
  }

  async send(request: Request, { name, running }: Host = this.anyHost()): Promise<Outcome> {
    const { scheduler, prng, calls } = this;
    if (running === null) return scheduler.sleep(REFUSED_MS).then(() => ({ kind: 'rejected', reason: 'unavailable' }));
    const sent = { node: name, request, sentMs: scheduler.nowMs, floor: this.newestRevision };
    const index = calls.push({ ...sent, outcome: UNKNOWN, ...this.receipt() }) - 1;
    const ended = arriving(running, () => this.#perform(running, request))
      .catch((error: unknown) => this.#outcomeOf(error, request))
      .then((outcome) => {
        calls[index] = { ...sent, outcome, ...this.receipt() };
        if (outcome.kind === 'response' && hasKeyspaceRevision(request, outcome)) this.received(outcome.revision);
        this.count(`${request.kind} ${outcome.kind === 'rejected' ? outcome.reason : outcome.kind}`);
        return outcome;
      });
    return Promise.race([
      ended,
      scheduler.sleep(prng.pick(TIMEOUTS_MS) * Math.sqrt(this.slowness)).then(() => UNKNOWN),
    ]);
  }

  async #perform(running: Running, request: Request): Promise<Response> {
    const history = this.#history;
    const isOfUser = history !== undefined && this.cluster.hasUsers && this.prng.chance(USER_SHARE);
    return isOfUser ? performAsUser(running, request, history) : perform(running.node, identityAt(running), request);
  }

  #outcomeOf(error: unknown, request: Request): Outcome {
    if (!(error instanceof CairnError)) {
      this.scheduler.fail(error);
      return UNKNOWN;
    }
    const reason = etcdReasonOf(error) ?? error.code;
    if (NEVER_RIGHT.has(reason)) {
      this.scheduler.fail(new InvariantViolation('valid requests', `${show(request)} got ${reason}: ${error.message}`));
    }
    return reason === 'deadline_exceeded' ? UNKNOWN : { kind: 'rejected', reason };
  }
}
