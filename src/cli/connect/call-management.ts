import type { Command } from 'commander';
import type { ClusterStatus } from '../../base/cluster-json.ts';
import { requireRelease } from '../../base/old-release.ts';
import { parseJsonText } from '../../base/parse-json.ts';
import { AuthError } from '../../client/errors.ts';
import { getCluster, getHistoryWindow, type Call } from '../../client/management/calls.ts';
import { UsageError } from '../exit-code.ts';
import type { OutgoingRequest } from '../../platform/http/send-request.ts';
import { callHttp, type NodePort } from './call-http.ts';
import {
  addOutputOption,
  httpOption,
  managementOption,
  timeoutOption,
  type OutputOptions,
} from './connection-options.ts';
import { useClockSteps } from '../terminal/cluster-times.ts';
import type { OutputFormat } from '../terminal/output.ts';
import { addAccessOptions } from './token-option.ts';

type PortOptions = Omit<NodePort, 'address' | 'port'>;
/** `management` and `http` are the values of the flags with these names: host:port. */
export type ManagementPort = PortOptions & { readonly management: string };
export type HttpPort = PortOptions & { readonly http: string };

/** The options of a command that calls the management API and prints the answer. */
export type ManagementOptions = OutputOptions & ManagementPort;

export const MANAGEMENT_PORT = 'a management port';

interface ManagementDefaults {
  readonly output?: OutputFormat;
  readonly timeoutMs?: number | undefined;
  /** What --management is. */
  readonly description?: string;
}

/** Adds what ManagementOptions has. */
export function addManagementOptions(
  command: Command,
  { output = 'table', timeoutMs, description }: ManagementDefaults = {},
): Command {
  command.addOption(managementOption(description)).addOption(timeoutOption(timeoutMs));
  return addOutputOption(addAccessOptions(command), output);
}

/** Adds the options of a command that calls the HTTP port and prints the response. */
export function addHttpOptions(command: Command, output: OutputFormat = 'table'): Command {
  command.addOption(httpOption()).addOption(timeoutOption());
  return addOutputOption(addAccessOptions(command), output);
}

export function managementPort(options: ManagementPort): NodePort {
  return { ...options, address: options.management, port: MANAGEMENT_PORT };
}

export function httpPort(options: HttpPort): NodePort {
  const hint = '; name the HTTP port of a node with --http or CAIRN_HTTP';
  return { hint, ...options, address: options.http, port: 'an HTTP port' };
}

/** The body of a response. `text` keeps every digit of the numbers, which `json` may have rounded. */
export interface Answer<Json> {
  readonly json: Json;
  readonly text: string;
  readonly etag?: string | undefined;
}

export async function fetchAnswer<Json>(
  node: NodePort,
  call: Call<Json>,
  init?: OutgoingRequest,
): Promise<Answer<Json>> {
  const response = await callHttp(node, call, init);
  const text = await response.text();
  return { json: parseJsonText(text) as Json, text, etag: response.headers.etag };
}

export async function callManagement<Json>(options: ManagementPort, call: Call<Json>): Promise<Json> {
  return (await fetchAnswer(managementPort(options), call)).json;
}

/** Lets `timeOf` convert this cluster's revisions. A node that rejects the call does not fail the command. */
export async function fetchClockSteps(options: ManagementPort): Promise<void> {
  useClockSteps((await callManagement(options, getHistoryWindow).catch(() => null))?.clockSteps ?? []);
}

export async function callHttpPort<Json>(options: HttpPort, call: Call<Json>, init?: OutgoingRequest): Promise<Json> {
  return (await fetchAnswer(httpPort(options), call, init)).json;
}

/** Rejects if the node is too old. */
export async function fetchCluster(options: ManagementPort): Promise<ClusterStatus> {
  const status = await callManagement(options, getCluster);
  requireRelease(options.management, status.nodes[0]?.version);
  return status;
}

/**
 * Wraps a read of the status that precedes a change. The read needs only the right `metrics`, so the node's refusal
 * would name a right that does not suffice for the change.
 */
export function requireAdmin<T>(status: Promise<T>, change: string): Promise<T> {
  return status.catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
    const reason = `${change} needs the right "admin", which this token lacks: log in as an administrator`;
    throw new AuthError('forbidden', reason, 'refused');
  });
}

export function isForbidden(error: unknown): boolean {
  return error instanceof AuthError && error.code === 'forbidden';
}

/** Rejects the names '', '.' and '..'. A URL loses such a segment, so the call would reach another route. */
export function checkedName(name: string, what: string): string {
  if (/^\.{0,2}$/.test(name)) throw new UsageError(`expected the name of ${what}, found "${name}"`);
  return name;
}
