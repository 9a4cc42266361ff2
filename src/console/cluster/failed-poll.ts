// What the console says about the cluster while its own node reports no status. A node that refuses the request is
// running, and with users it refuses all requests once it has lacked a majority for `--auth-max-age`.
import { ApiError } from '../api/request.ts';
import { describedError } from '../parts/states.tsx';
import { healthOf, type ClusterState, type Health, type NodeState } from './health.ts';

export function healthAfter(error: unknown, last: ClusterState | null): Health {
  const asked = last?.asked ?? location.host;
  const { code, text } = describedError(error);
  const retrying = `${last === null ? '' : `This page shows the last state that ${asked} reported. `}The console keeps retrying.`;
  if (isSilence(error)) return { level: 'stale', sentence: `${asked} does not answer`, advice: retrying };
  if (code !== 'unavailable')
    return { level: 'stale', sentence: 'The state of the cluster is not known', advice: `${text} ${retrying}` };
  const before = last && healthOf(last);
  if (before?.level === 'bad') return { ...before, advice: `${before.advice} ${retrying}` };
  return {
    level: 'bad',
    sentence: 'This node is running, but the cluster is unavailable from here',
    advice: `${text} Start any nodes that are down. If they are running, check their network to ${asked}.`,
  };
}

/** No node is known to serve any more. */
export function stateAfter(error: unknown, last: ClusterState): ClusterState {
  const nodes = last.nodes.map((node): NodeState => {
    const isDown = node.id === last.asked ? isSilence(error) : node.state === 'no answer';
    return { ...node, state: isDown ? 'no answer' : 'unknown', startedAtMs: null };
  });
  return { ...last, nodes };
}

/** A proxy reports a silent node with a page of its own. */
function isSilence(error: unknown): boolean {
  return error instanceof ApiError && ['no_answer', 'http_502', 'http_503', 'http_504'].includes(error.code);
}
