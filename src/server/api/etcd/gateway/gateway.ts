// etcd's JSON gateway. It translates an HTTP request into a gRPC call within this process, so both protocols share
// admission, rights, limits, metrics and the audit log. Unlike gRPC, such a request can come from a web page. The
// gateway therefore applies the same `BrowserGuard` as the other HTTP ports.

import type { CairnError } from '../../../../base/errors.ts';
import type { GrpcClient, GrpcReceiver, GrpcService, JsonCall } from '../../../../ports/grpc.ts';
import type { HttpRequest } from '../../../../ports/http.ts';
import { FOR_KEYS } from '../../admission.ts';
import { addressOfPeer } from '../../client-address.ts';
import { CACHING } from '../../http/response/caching.ts';
import { allowedHeaders, BrowserGuard, type BrowserGuardOptions } from '../../http/browser-guard.ts';
import type { CallHost } from '../admitted-call.ts';
import { ETCD_VERSION } from '../members.ts';
import { HealthPage } from './health-page.ts';
import { gatewayRouteOf } from './routes.ts';
import { TranslatedCall } from './translated-call.ts';

const VERSIONS = JSON.stringify({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_VERSION.replace(/\d+$/, '0') });
const DESCRIPTION =
  "This is Cairn's etcd port. It serves etcd's v3 API as gRPC, and as JSON under paths such as /v3/kv/range. " +
  'It has no v2 API. The management port serves /readyz and /metrics.\n';
const USUAL_HEADERS = 'Authorization, Content-Type, Grpc-Metadata-Hasleader, Grpc-Metadata-Token, Grpc-Timeout';

export class Gateway {
  readonly #host: CallHost;
  readonly #guard: BrowserGuard;
  readonly #health: HealthPage;
  readonly #connectGrpc: GrpcService['connected'];

  constructor(host: CallHost, options: BrowserGuardOptions, connectGrpc: GrpcService['connected']) {
    this.#host = host;
    this.#guard = new BrowserGuard(options);
    this.#health = new HealthPage(host);
    this.#connectGrpc = connectGrpc;
  }

  connected(client: GrpcClient): (call: JsonCall) => GrpcReceiver {
    const address = addressOfPeer(client.peer);
    const withCertificate = this.#connectGrpc(client);
    const withoutCertificate = this.#connectGrpc({ peer: client.peer });
    return (call) => {
      const [path = '', query = ''] = call.header(':path').split('?', 2);
      const route = gatewayRouteOf(path);
      const origin = call.header('origin');
      // A browser presents its user's certificate for any page, as it does with a cookie.
      const receiverOf = origin === '' || this.#guard.trusts(origin) ? withCertificate : withoutCertificate;
      const translated = (): GrpcReceiver => new TranslatedCall(call, route, receiverOf);
      call.responseHeaders['cache-control'] = route?.isStream ? CACHING.stream : CACHING.never;
      if (route?.isStream) call.responseHeaders['x-accel-buffering'] = 'no';
      const refusal = this.#browserRefusal(call, address);
      if (refusal !== null) return respondingAtOnce(() => translated().fail(refusal));
      Object.assign(call.responseHeaders, this.#corsHeaders(origin));
      if (route === undefined) return this.#pageReceiver(call, path, query);
      if (call.header(':method') !== 'POST') return respondingAtOnce(() => serveOtherMethod(call, 'POST'));
      call.isStream = route.isStream;
      return translated();
    };
  }

  #browserRefusal(call: JsonCall, address: string): CairnError | null {
    const host = call.header(':authority') || call.header('host');
    const headers = { host, origin: call.header('origin'), fetchSite: call.header('sec-fetch-site') };
    const request: Pick<HttpRequest, 'getHeader' | 'forEach'> = {
      getHeader: (name: string) => call.header(name),
      forEach: (visit) => call.headerNames.forEach((name) => visit(name, call.header(name))),
    };
    return this.#guard.refusal(headers, request, address, this.#host.admission.needsUser(FOR_KEYS));
  }

  #corsHeaders(origin: string): Record<string, string> {
    const lines = this.#guard.corsHeaders(origin).matchAll(/^(.+?): (.*)$/gm);
    return Object.fromEntries(Array.from(lines, ([, name, value]) => [name!, value!]));
  }

  #pageReceiver(call: JsonCall, path: string, query: string): GrpcReceiver {
    if (path !== '/version' && path !== '/health')
      return respondingAtOnce(() => respondWithText(call, 404, DESCRIPTION));
    const isRead = ['GET', 'HEAD'].includes(call.header(':method'));
    if (!isRead) return respondingAtOnce(() => serveOtherMethod(call, 'GET, HEAD'));
    if (path === '/health') return this.#health.receiverOf(call, query);
    return respondingAtOnce(() => call.respond(200, VERSIONS));
  }
}

/** Responds to a browser's preflight request, and rejects any other method. */
function serveOtherMethod(call: JsonCall, allowed: string): void {
  call.responseHeaders['allow'] = allowed;
  if (call.header(':method') !== 'OPTIONS') return respondWithText(call, 405, 'Method Not Allowed\n');
  call.responseHeaders['access-control-allow-headers'] = allowedHeaders(
    USUAL_HEADERS,
    call.header('access-control-request-headers'),
  );
  respondWithText(call, 200, '');
}

function respondWithText(call: JsonCall, status: number, text: string): void {
  call.responseHeaders['content-type'] = 'text/plain; charset=utf-8';
  call.respond(status, text);
}

/** `respond` ends the call without reading its body. It also runs under overload, since a rejection costs as much. */
function respondingAtOnce(respond: () => void): GrpcReceiver {
  return {
    isPublic: true,
    isUnary: true,
    begin: respond,
    fail: respond,
    receive() {},
    requestsEnded() {},
    aborted() {},
  };
}
