// The JSON of `GET /api/v1/plugins`, which the node, the command line and the console share.

export interface PluginsJson {
  readonly items: readonly PluginJson[];
}

export type PluginState = 'starting' | 'running' | 'failed';

/** One plugin on the node that answers. */
export interface PluginJson {
  readonly name: string;
  readonly state: PluginState;
  /** How often its process was started again since the node began. */
  readonly restarts: number;
  /** Why its process ended last, or does not start. */
  readonly error?: string;
  /** Each is a method and a path below the plugin's address, such as `POST /transfer`. */
  readonly routes: readonly string[];
  readonly triggers: readonly TriggerJson[];
}

export interface TriggerJson {
  readonly name: string;
  /** This node holds the trigger's lock. */
  readonly runsHere: boolean;
  /** The checkpoint: the handler has processed all changes up to here. 0 until it has processed the initial state. */
  readonly revision: number;
  /** The age of the checkpoint, or of an initial state that is still being read. Absent before either exists. */
  readonly lagSeconds?: number;
  /** Why the handler or the watch failed last. It is absent while the trigger makes progress. */
  readonly error?: string;
}
