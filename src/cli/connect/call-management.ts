import type { Command } from 'commander';
import { callHttp, nodeUrl, type HttpCall } from './call-http.js';
import { addOutputOption, managementOption, timeoutOption, type OutputOptions } from './connection-options.js';
import type { TlsOptions } from './fetch-node.js';
import type { OutputFormat } from '../terminal/output.js';
import { addAccessOptions, type AccessOptions } from './token-option.js';

export interface ManagementCall extends AccessOptions, Pick<HttpCall, 'mayOmitToken'> {
  /** host:port. */
  readonly management: string;
  readonly timeoutMs: number;
}

/** The options of a command that calls the management API and prints the answer. */
export type ManagementOptions = OutputOptions & ManagementCall;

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

/** The URL of a path on a node's management port. Throws a UsageError. */
export function managementUrl(address: string, path: string, tls: TlsOptions): URL {
  return nodeUrl({ address, port: MANAGEMENT_PORT, ...tls }, path);
}

/** Calls the management API. Rejects with the error text of the node. */
export async function callManagement<T>(
  { management, ...options }: ManagementCall,
  method: string,
  path: string,
  body?: unknown,
): Promise<T> {
  const call = { ...options, address: management, port: MANAGEMENT_PORT };
  const response = await callHttp(call, path, {
    method,
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  return (await response.json()) as T;
}
