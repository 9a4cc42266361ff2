// A new user opens the data port in a browser, but the console is on the management port. The node redirects the
// browser if the console has the same host, and no port mapping is visible. Otherwise a redirect could fail, or open
// the console of another cluster, so the node responds with directions.

import { hostName, isAllAddresses } from '../../../base/host-name.ts';
import { writeAnswer } from '../http/response/answer.ts';
import type { HttpOperation } from './operation.ts';

const HEADERS = 'text/plain; charset=utf-8';

/** `GET /` of the data port. It is not in the table of operations, because the management port has its own `/`. */
export function consoleRedirect(dataHost: string, managementHost: string): HttpOperation {
  const sharesHost = managementHost === dataHost || isAllAddresses(managementHost);
  return {
    label: 'management',
    traffic: 'management',
    routes: [
      {
        method: 'get',
        path: '/',
        right: 'anybody',
        operationId: 'consoleRedirect',
        summary: 'Find the web console',
        responses: {},
        handle(target, request, _query, { openPorts }) {
          const { http, management } = openPorts?.ports ?? {};
          const host = request.getHeader('host');
          const name = hostName(host);
          const text = directions(management);
          if (sharesHost && management !== undefined && name !== '' && host.endsWith(`:${http}`)) {
            // Both ports use TLS or neither does, so the browser keeps its scheme.
            writeAnswer(target, 302, `${HEADERS}\r\nLocation: //${name}:${management}/`, text);
          } else writeAnswer(target, 200, HEADERS, text);
        },
      },
    ],
  };
}

/** `managementPort` is undefined while the node starts. */
function directions(managementPort: number | undefined): string {
  return `This is the HTTP API of Cairn. Keys are under /api/v1/kv/, and /openapi.json describes all calls.

The console is on the node's management port${managementPort === undefined ? '' : `, ${managementPort}`}.
That port listens only on loopback unless --management-host is set. A container may publish it under another number.
`;
}
