import { writeJson } from '../http/response/answer.ts';
import type { HttpPortName, OpenPorts } from './data-calls.ts';
import { boolean, integer, object, string, described } from './openapi-parts.ts';
import type { HttpOperation } from './operation.ts';

/**
 * The response of `GET /api/v1/ports`. It names no host: the caller already knows a host that works, whereas a node in
 * a container or on all addresses does not.
 */
export interface PortsAnswer extends OpenPorts {
  readonly nodeId: string;
  readonly ready: boolean;
  /** The port that answers. */
  readonly port: HttpPortName;
}

/** This route needs no token, because a client must know whose port this is before it sends its token. */
export const PORTS: HttpOperation = {
  label: 'management',
  traffic: 'management',
  routes: [
    {
      method: 'get',
      path: '/api/v1/ports',
      right: 'anybody',
      operationId: 'ports',
      summary: 'List the ports of this node (needs no token)',
      responses: {
        200: described(
          "the node's port numbers; `port` names the port that received this request. " +
            'A node that is still starting lists only the ports that are already open',
          object({
            nodeId: string,
            ready: boolean,
            port: { enum: ['http', 'management'] },
            clusterId: string,
            ports: object({ http: integer, management: integer, client: integer, etcd: integer }, []),
          }),
        ),
      },
      isUnlimited: true,
      isNeverHeld: true,
      handle(target, _request, _query, { portName: port, openPorts = { clusterId: '', ports: {} } }) {
        const { service } = target;
        const answer: PortsAnswer = { nodeId: service.nodeId, ready: service.readiness().ready, port, ...openPorts };
        writeJson(target, answer);
      },
    },
  ],
};
