import type { Readiness } from '../../../../database/service/service.ts';
import { answerLater } from '../../http/exchange.ts';
import { writeJson } from '../../http/response/answer.ts';
import { array, boolean, described, object, parameter, string, type Schema } from '../openapi-parts.ts';
import { managementOperation } from './json-route.ts';

const PROMETHEUS_TEXT = 'text/plain; version=0.0.4; charset=utf-8';

const checkList = array(object({ name: string, ok: boolean, detail: string }));
const readiness = (status: string): Schema =>
  object({ status: { const: status }, nodeId: string, checks: checkList }, ['status', 'nodeId']);

/** What orchestrators and Prometheus poll. Rate limits never refuse it. */
export const HEALTH = managementOperation(
  {
    method: 'get',
    path: '/livez',
    right: 'anybody',
    operationId: 'livez',
    summary: 'Check whether the process is alive',
    responses: { 200: described('the process is alive', object({ status: { const: 'live' } })) },
    isUnlimited: true,
    isNeverHeld: true,
    ignoresQuery: true,
    handle: (target) => writeJson(target, { status: 'live' }),
  },
  {
    method: 'get',
    path: '/readyz',
    right: 'anybody',
    operationId: 'readyz',
    summary: 'Check whether the node is ready to serve',
    parameters: [
      { ...parameter('verbose', 'list the result of each readiness check', string), allowEmptyValue: true },
      {
        ...parameter('caughtUp', 'also require that all replicas of this node have caught up', string),
        allowEmptyValue: true,
      },
    ],
    responses: {
      200: described('the node is ready to serve requests', readiness('ready')),
      503: described('the node is shutting down, or cannot serve requests', readiness('not ready')),
    },
    isUnlimited: true,
    isNeverHeld: true,
    handle(target, _request, query, { service }) {
      const withCheck = query.has('caughtUp') ? withReplicaCheck : withConnectionCheck;
      const { ready, checks } = withCheck(service.readiness());
      const shown = query.has('verbose') ? checks : checks.filter(({ ok }) => !ok);
      const body = { status: ready ? 'ready' : 'not ready', nodeId: service.nodeId };
      writeJson(target, shown.length > 0 ? { ...body, checks: shown } : body, ready ? 200 : 503);
    },
  },
  {
    method: 'get',
    path: '/metrics',
    right: 'metrics',
    operationId: 'metrics',
    summary: 'Get Prometheus metrics',
    responses: { 200: { description: 'Prometheus text format', content: { 'text/plain': {} } } },
    isUnlimited: true,
    isNeverHeld: true,
    ignoresQuery: true,
    handle: (target) =>
      answerLater(target, async (exchange) => {
        exchange.stage = 'detached';
        exchange.answer(200, PROMETHEUS_TEXT, await target.context.metrics.text());
      }),
  },
);

/** A load balancer must avoid a node that refuses connections, but a rolling restart must not wait for that node. */
function withConnectionCheck({ ready, checks, connectionProblem = null }: Readiness): Readiness {
  const ok = connectionProblem === null;
  return {
    ready: ready && ok,
    checks: [...checks, { name: 'connections', ok, detail: connectionProblem ?? 'accepted' }],
  };
}

/** A node that only forwards requests is ready, but a rolling restart must not stop the next node yet. */
function withReplicaCheck({ ready, checks, laggingReplicas = 0 }: Readiness): Readiness {
  const ok = laggingReplicas === 0;
  const detail = ok ? 'caught up' : `${laggingReplicas} replicas have no contact with a leader, or are catching up`;
  return { ready: ready && ok, checks: [...checks, { name: 'replicas', ok, detail }] };
}
