import { CairnError } from '../../../src/base/errors.ts';
import type { Prng } from '../../prng.ts';
import type { Service } from '../../../src/database/service/service.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Answer } from '../../checkers/queries/answers.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Running } from '../host.ts';
import type { Reached } from '../reached.ts';
import { arriving } from '../sim-client.ts';
import { ADMINISTRATOR, type SimCluster } from '../sim-cluster.ts';
import { schemaSetOf, stageOf } from './conversion-stages.ts';

const TIMEOUT_MS = 2_500;
/** No fault explains these answers to a valid request. */
const NEVER_RIGHT: ReadonlySet<string> = new Set(['internal', 'invalid_query', 'invalid_json', 'protocol_error']);

export interface QueryWorldOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
}

/** What the clients of documents share: the cluster, and a way to call its nodes as the administrator. */
export class QueryWorld {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly reached: Reached;
  /** Picks the node of each call. A staged test replaces it. */
  anyNode: () => Running | null;
  /** True from the start of a run with a conversion, until all nodes know that the conversion has ended. */
  mayOrderText = false;
  #points = 0;

  constructor({ cluster, scheduler, prng }: QueryWorldOptions) {
    this.cluster = cluster;
    this.scheduler = scheduler;
    this.reached = cluster.reached;
    this.anyNode = () => prng.pick(cluster.hosts).running;
  }

  /** Returns a strictly increasing number, which orders the starts and ends of calls. */
  point(): number {
    return ++this.#points;
  }

  /** Tells for each read timestamp which order of times the node owes to a query that it receives now. */
  orderAt(node: Node): (revision: number) => Answer['order'] {
    if (!this.mayOrderText) return () => 'instants';
    const stage = stageOf(node);
    const from = stage === 'ended' ? 0 : (schemaSetOf(node)?.switched?.revision ?? Infinity);
    return (revision) => {
      if (revision >= from) return 'instants';
      return stageOf(node) === 'old version' ? 'text' : 'either';
    };
  }

  /** Resolves with null if the node is down or does not answer in time. */
  async ask<T>(
    what: string,
    call: (service: Service, running: Running) => Promise<T | CairnError>,
    running: Running | null = this.anyNode(),
  ): Promise<T | CairnError | null> {
    if (running === null) return this.scheduler.sleep(5).then(() => null);
    const asked = arriving(running, async () => call(serviceOf(running), running)).catch((error: unknown) => {
      if (error instanceof CairnError) return error;
      this.scheduler.fail(error);
      return null;
    });
    const answer = await Promise.race([asked, this.scheduler.sleep(TIMEOUT_MS).then(() => null)]);
    if (!(answer instanceof CairnError) || !NEVER_RIGHT.has(answer.code)) return answer;
    throw new InvariantViolation('valid requests', `${what} got ${answer.code}: ${answer.message}`);
  }
}

function serviceOf({ node: { service, access } }: Running): Service {
  return access.known.isRequired ? access.known.ofUser(ADMINISTRATOR).over(service) : service;
}
