import { ROUTE_MANAGEMENT } from '../../observability/metrics.js';
import { writeAnswer } from '../http/response/answer.js';
import type { Route } from '../http/routes.js';

export type HttpPortName = 'http' | 'management';
export type PortName = HttpPortName | 'client';

export interface OpenPorts {
  readonly clusterId: string;
  /** As the node listens on them. A starting node opens one after the other. */
  readonly ports: Readonly<Partial<Record<PortName, number>>>;
}

/**
 * What `GET /api/v1/ports` answers. It names no host: the caller knows one that works for it, and
 * a node that listens on all addresses or in a container does not.
 */
export interface PortsAnswer extends OpenPorts {
  readonly nodeId: string;
  readonly ready: boolean;
  /** The port that answers. */
  readonly port: HttpPortName;
}

const NONE: OpenPorts = { clusterId: '', ports: {} };

/** It needs no token, as a caller has to know where it is before it sends one. */
export function portsRoute(port: HttpPortName, open = NONE): Route {
  return {
    metric: ROUTE_MANAGEMENT,
    right: 'anybody',
    isUnlimited: true,
    handle(target) {
      const { service } = target;
      const answer: PortsAnswer = { nodeId: service.nodeId, ready: service.readiness().ready, port, ...open };
      writeAnswer(target, 200, 'application/json', JSON.stringify(answer));
    },
  };
}
