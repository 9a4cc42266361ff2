import type { PluginJson } from '../base/plugin-json.ts';
import type { FromPlugin, StartMessage, ToPlugin } from '../base/plugin-messages.ts';
import type { QueueStats } from './admission-queue.ts';

/** A plugin as the operator has named it. */
export interface PluginDefinition {
  readonly name: string;
  /** A path or a package, or '' for a plugin that comes with Cairn. */
  readonly module: string;
  readonly options: Readonly<Record<string, unknown>>;
  /** '' for none. The file may be made after the node has started. */
  readonly tokenFile: string;
  /** The limit of its heap. */
  readonly memoryMb: number;
}

/** Starts the processes of plugins. */
export interface PluginProcesses {
  /**
   * Starts a process that loads the plugin and connects to this node's `clientPort`. No event comes
   * before this returns. A failure to start is an `onExit`.
   */
  start(plugin: PluginDefinition, clientPort: number, events: PluginEvents): PluginProcess;
}

export interface PluginEvents {
  onMessage(message: FromPlugin): void;
  /** It is the last event, and comes exactly once. `reason` is a sentence for the operator. */
  onExit(reason: string): void;
}

export interface PluginProcess {
  /** Has no effect after the process has ended. Bytes are copied before it returns. */
  send(message: Exclude<ToPlugin, StartMessage>): void;
  /** Ends the process at once. `onExit` follows. */
  kill(): void;
}

/**
 * `refused` is a problem of the plugin with a status below 500, and `failed` any other. With `lost`
 * the process has ended during the call, and with `cancelled` the caller has left.
 */
export const CALL_OUTCOMES = [
  'ok',
  'refused',
  'failed',
  'unavailable',
  'overloaded',
  'timeout',
  'lost',
  'cancelled',
] as const;
export type CallOutcome = (typeof CALL_OUTCOMES)[number];

/** What the plugins of this node tell operators. */
export interface PluginStatus {
  readonly queues?: readonly QueueStats[];
  status(): readonly PluginJson[];
  /** Has every outcome of every plugin, also those that have not happened. */
  calls(): readonly { readonly plugin: string; readonly outcome: CallOutcome; readonly count: number }[];
}
