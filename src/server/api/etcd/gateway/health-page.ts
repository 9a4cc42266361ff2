// `GET /health` tells a load balancer whether this node can serve the etcd keyspace. The page needs no user, so its
// reasons are fixed texts.

import { CairnError, errorOrThrow } from '../../../../base/errors.ts';
import type { GrpcReceiver, JsonCall } from '../../../../ports/grpc.ts';
import type { CallHost } from '../admitted-call.ts';

const UNAVAILABLE = 'KEYSPACE UNAVAILABLE: see `cairn etcd status`';

export class HealthPage {
  readonly #host: CallHost;
  /** These calls share one check of the keyspace, which may need the leader. */
  readonly #waiting = new Set<JsonCall>();
  #isChecking = false;
  /** The result of the last check. */
  #isKeyspaceOpen = false;

  constructor(host: CallHost) {
    this.#host = host;
  }

  receiverOf(call: JsonCall, query: string): GrpcReceiver {
    // Liveness probes set this parameter, so that a node is not restarted because other nodes are down.
    const isLiveness = new URLSearchParams(query).get('serializable') === 'true';
    const respondNow = (): void => {
      this.#waiting.delete(call);
      respond(call, isLiveness ? '' : this.#problem());
    };
    return {
      isPublic: true,
      isUnary: true,
      begin: () => {
        if (isLiveness || this.#host.gate.isHolding || this.#nodeProblem() !== '') return respondNow();
        this.#waiting.add(call);
        if (!this.#isChecking) void this.#checkKeyspace();
      },
      // A call above the quota gets the last result. Otherwise anonymous clients could make a node look unhealthy.
      fail: () => {
        respondNow();
        if (!this.#isChecking) void this.#checkKeyspace();
      },
      receive() {},
      requestsEnded() {},
      aborted: () => this.#waiting.delete(call),
    };
  }

  async #checkKeyspace(): Promise<void> {
    // A node that reopens cannot be checked, and counts as healthy if it is ready.
    if (this.#host.gate.isHolding) return;
    this.#isChecking = true;
    const position = await this.#host.etcd.keyspace.position(true).catch(errorOrThrow);
    this.#isKeyspaceOpen = !(position instanceof CairnError);
    this.#isChecking = false;
    for (const call of this.#waiting) respond(call, this.#problem());
    this.#waiting.clear();
  }

  #problem(): string {
    return this.#nodeProblem() || (this.#isKeyspaceOpen || this.#host.gate.isHolding ? '' : UNAVAILABLE);
  }

  #nodeProblem(): string {
    const { etcd, service, gate } = this.#host;
    if (etcd.keyspace.leader === null && !gate.isHolding) return 'RAFT NO LEADER';
    return service.readiness().ready ? '' : 'NOT READY: see /readyz on the management port';
  }
}

function respond(call: JsonCall, reason: string): void {
  call.respond(reason === '' ? 200 : 503, JSON.stringify({ health: String(reason === ''), reason }));
}
