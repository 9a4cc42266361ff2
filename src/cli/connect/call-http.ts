import type { ClusterStatus } from '../../base/cluster-json.ts';
import type { Violation } from '../../base/errors.ts';
import { hostName, isLoopback } from '../../base/host-name.ts';
import { OLDEST_RELEASE, requireRelease } from '../../base/old-release.ts';
import { AuthError, ConflictError, MirrorError } from '../../client/errors.ts';
import { getCluster, type Call } from '../../client/management/calls.ts';
import { ClosedByServerError, type OutgoingRequest, type ReceivedResponse } from '../../platform/http/send-request.ts';
import { currentToken, fetchNode, tlsOptionsOf } from './fetch-node.ts';
import { NotFoundError, NotServingError, UsageError, violationLines } from '../exit-code.ts';
import type { AccessOptions } from './token-option.ts';
import { errorMessage } from '../../base/error-message.ts';

/** A port of a node, and how to call it. */
export interface NodePort extends AccessOptions {
  /** host:port. */
  readonly address: string;
  /** How messages name the port: "a management port" or "an HTTP port". */
  readonly port: string;
  readonly timeoutMs: number;
  /** Is appended to the error if the port does not respond. */
  readonly hint?: string;
  /** The body has a password. */
  readonly hasPassword?: true;
  /** The token is the only secret in the request, and is omitted if others on the network could read it. */
  readonly mayOmitToken?: true;
}

/** The URL of a path on a port of a node. Throws a UsageError. */
export function nodeUrl({ address, port, tlsCa }: Omit<NodePort, 'timeoutMs'>, path: string): URL {
  const text = /^https?:\/\//.test(address) ? address : `${tlsCa === undefined ? 'http' : 'https'}://${address}`;
  if (!URL.canParse(text)) throw new UsageError(`expected host:port of ${port}, found "${address}"`);
  return new URL(path, text);
}

interface Problem {
  readonly detail?: string;
  readonly code?: string;
  readonly violations?: readonly Violation[];
  readonly lacksCredentials?: boolean;
}

/** A node has no credentials for S3. */
export class MissingS3CredentialsError extends UsageError {}

/** The port has no such route: it is another port, or its node is too old or lacks a plugin. */
export class MissingRouteError extends Error {}

/** Sends a call. `init` replaces parts of the request. Rejects with the error text of the node. */
export async function callHttp(
  node: NodePort,
  { path, ...call }: Call,
  init: OutgoingRequest = {},
): Promise<ReceivedResponse> {
  const { address, port, timeoutMs, token, hint = '', hasPassword = false, mayOmitToken = false } = node;
  const url = nodeUrl(node, path);
  const isOpen = isReadable(address, url);
  if (isOpen && (hasPassword || (token !== undefined && !mayOmitToken))) throw needsTls(address);
  const headers = { ...init.headers };
  if (call.body !== undefined) headers['Content-Type'] = 'application/json';
  if (token !== undefined && !isOpen) headers['Authorization'] = `Bearer ${await currentToken(token)}`;
  const response = await fetchNode(
    url,
    { ...call, ...init, headers, signal: AbortSignal.timeout(timeoutMs) },
    tlsOptionsOf(node),
  ).catch((error: unknown) => {
    if (error instanceof UsageError) throw error;
    const noPort = /:\d+(?:\/|$)/.test(address) ? '' : `; the address has no port: expected host:port of ${port}`;
    throw new NotServingError(`${address}: ${reasonOf(error, port, timeoutMs)}${noPort}${hint}`);
  });
  if (response.ok) return response;
  if (response.status === 401 && token !== undefined && isOpen) throw needsTls(address);
  const error = await errorOf(response);
  const lacksRoute = error instanceof MissingRouteError || response.status === 405;
  if (lacksRoute && path !== getCluster.path) await checkRelease(node);
  throw error;
}

/**
 * Rejects if the node is too old. Only its status has its release, so a command that needs no status asks only after
 * a failure. An HTTP port has no status, and the user may lack the right to read it.
 */
export async function checkRelease(node: NodePort): Promise<void> {
  const status = await callHttp(node, getCluster)
    .then((response) => response.json() as Promise<Partial<ClusterStatus>>)
    .catch(() => null);
  requireRelease(node.address, status?.nodes?.[0]?.version);
}

/** Whether others on the network could read the request, because the user has forgotten --tls-ca. */
function isReadable(address: string, { protocol, host }: URL): boolean {
  return protocol !== 'https:' && !isLoopback(hostName(host)) && !address.startsWith('http://');
}

function needsTls(address: string): UsageError {
  const text = 'pass --tls-ca, or others could read the password or token in transit';
  return new UsageError(`${address}: ${text}; for a node without TLS write http://${address}`);
}

/** The state of the cluster does not allow the change. */
const REFUSED_CHANGES: ReadonlySet<string> = new Set([
  'access_refused',
  'upgrade_refused',
  'split_refused',
  'index_refused',
  'feed_refused',
  'model_in_use',
  'model_damaged',
  'push_expired',
  'too_many_versions',
]);

const MIRROR_CODES: ReadonlySet<string> = new Set(['not_mirrored', 'read_only', 'mirror_refused']);

/** The error of an answer, with the text of the node. */
export async function errorOf(response: ReceivedResponse): Promise<Error> {
  return errorOfProblem(response.status, (await response.json().catch(() => ({}))) as Problem);
}

export function errorOfProblem(status: number, answer: Problem): Error {
  const { violations = [], detail = `the node answers ${status}` } = answer;
  const text = violations.length < 2 ? detail : [detail, ...violationLines(violations)].join('\n');
  const { code = '' } = answer;
  if (status === 401 || status === 403) return new AuthError(code, text, 'refused');
  if (code === 'route_not_found')
    return new MissingRouteError(`${text}; check the port, and that the node runs release ${OLDEST_RELEASE} or later`);
  if (status === 404 && code.endsWith('_not_found')) return new NotFoundError(text);
  if (REFUSED_CHANGES.has(code)) return new ConflictError(code, text, 'refused');
  if (MIRROR_CODES.has(code)) return new MirrorError(code, text, 'refused');
  if (status === 503 || status === 429) return new NotServingError(text);
  if (answer.lacksCredentials === true) return new MissingS3CredentialsError(text);
  if (status < 500) return new UsageError(text);
  return new Error(text);
}

/** What Node.js says of a certificate whose authority it does not trust. */
const UNTRUSTED: ReadonlySet<string> = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);
const WRONG_CA =
  '--tls-ca has to name the authority that has signed the certificate of the node, or "system" for a public one';

/** Why a request got no answer, in words. */
export function reasonOf(error: unknown, port: string, timeoutMs: number): string {
  const reason = error as NodeJS.ErrnoException;
  if (reason.name === 'TimeoutError') return `no answer within ${timeoutMs} ms`;
  const code = typeof reason.code === 'string' ? reason.code : '';
  const text = errorMessage(reason);
  if (code === 'ECONNREFUSED') return 'nothing is listening there';
  if (code.startsWith('HPE_')) return `this address does not speak HTTP; check that it is ${port}`;
  if (error instanceof ClosedByServerError && error.mayNeedTls) return `${text}; nodes with TLS need --tls-ca`;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `${text}; --tls-server-name says which name to expect`;
  return UNTRUSTED.has(code) ? `${text}; ${WRONG_CA}` : text;
}
