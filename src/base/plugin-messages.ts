// The messages between a node and the process of one of its plugins. Both are always of the same
// build, so these messages have no version.

import type { TriggerJson } from './plugin-json.ts';

/** The clients of plugins send this name in their hello, by which the node tells their requests from those of users. */
export const PLUGIN_CLIENT_NAME = 'cairn-plugin-runtime';

export type ToPlugin = StartMessage | CallMessage | CancelMessage | HoldMessage | { type: 'ping' } | { type: 'stop' };

export type FromPlugin = ReadyMessage | FailedMessage | AnswerMessage | PongMessage | LogMessage;

/** The first message to a new process. */
export interface StartMessage {
  readonly type: 'start';
  readonly name: string;
  /** The URL of the module. */
  readonly module: string;
  readonly options: Readonly<Record<string, unknown>>;
  /** The limit of the heap. */
  readonly memoryMb: number;
  /** The file with the token of `plugin.cairn`, or ''. */
  readonly tokenFile: string;
  /** The node's client port, as `host:port`. */
  readonly endpoint: string;
  /** With TLS: the file of the authority, or '' for those that Node.js trusts, and a name in the certificate. */
  readonly tls: { readonly caFile: string; readonly serverName: string } | null;
  readonly logLevel: string;
}

export interface CallMessage {
  readonly type: 'call';
  readonly id: number;
  /** In capitals. HEAD comes as GET. */
  readonly method: string;
  /** The path behind the plugin's name, not decoded. It is '' or begins with a slash. */
  readonly path: string;
  /** Without the question mark, not decoded. */
  readonly query: string;
  /** JSON comes as text, other content as bytes, and no body as null. */
  readonly body: string | Uint8Array | null;
  readonly user: string | null;
  /** The token of the caller, or ''. */
  readonly token: string;
}

/** The caller no longer waits for the response. The process still responds when the handler has ended. */
export interface CancelMessage {
  readonly type: 'cancel';
  readonly id: number;
}

/** Why triggers must wait, or null. Only a cluster with standbys sends it, with each ping. */
export interface HoldMessage {
  readonly type: 'hold';
  readonly reason: string | null;
}

export interface ReadyMessage {
  readonly type: 'ready';
  readonly routes: readonly string[];
  readonly triggers: readonly TriggerJson[];
}

/** The process ends after this message. */
export interface FailedMessage {
  readonly type: 'failed';
  readonly error: string;
  /** Another start would fail in the same way. */
  readonly isPermanent?: true;
}

/** `json` is the result with status 200. Otherwise `problem` says what went wrong. */
export type AnswerMessage =
  | { readonly type: 'answer'; readonly id: number; readonly json: string }
  | { readonly type: 'answer'; readonly id: number; readonly problem: PluginProblem };

export interface PluginProblem {
  /** Absent for an error of the Cairn client, whose code determines the status as in the rest of the API. */
  readonly status?: number;
  readonly code: string;
  readonly message: string;
  readonly extra?: Readonly<Record<string, unknown>>;
}

export interface PongMessage {
  readonly type: 'pong';
  readonly triggers: readonly TriggerJson[];
}

export interface LogMessage {
  readonly type: 'log';
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly fields: Readonly<Record<string, unknown>>;
  readonly message: string;
}
