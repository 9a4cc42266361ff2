// What the author of a plugin sees. `cairn-kv/plugin` publishes these types, so they only grow.

import type { CairnClient, Filter, FilteredWatchEvent } from '../../client/index.ts';

/**
 * The default export of a plugin's module. It adds all routes and triggers before it returns, or
 * before its promise resolves.
 *
 * @example
 * export default function hello(plugin) {
 *   plugin.route('GET', '/greet/:name', ({ params }) => ({ hello: params.name }));
 * }
 */
export type PluginSetup<Options = PluginOptions> = (plugin: Plugin<Options>) => void | Promise<void>;

export type PluginOptions = Readonly<Record<string, unknown>>;

export interface Plugin<Options = PluginOptions> {
  /** The name that the operator has given to the plugin. */
  readonly name: string;
  /** The member `options` of the plugin in the configuration file, or an empty object. */
  readonly options: Options;
  /** A client with the token in the plugin's `token-file`. Without authentication it needs none. */
  readonly cairn: CairnClient;
  /** Writes into the log of the node. */
  readonly log: PluginLogger;
  /** Aborts when the node shuts down. */
  readonly signal: AbortSignal;

  /**
   * Serves `/api/v1/plugins/{name}{path}`. A segment `:id` of the path becomes `params.id`.
   *
   * @example
   * plugin.route('GET', '/users/:id', async ({ params, cairn }) => (await cairn.get(`user:${params.id}`))?.value);
   */
  route<Body = unknown>(method: RouteMethod, path: string, handler: RouteHandler<Body>): void;

  /**
   * Follows the changes of a prefix, on one node of the cluster at a time. The handler gets each
   * change at least once, so it must be safe to repeat.
   *
   * @example
   * plugin.trigger('log', { prefix: 'order:' }, (changes) => {
   *   for (const { type, key } of changes) plugin.log.info({ type, key }, 'an order changed');
   * });
   */
  trigger<Value = unknown>(name: string, options: TriggerOptions, handler: TriggerHandler<Value>): void;

  /**
   * Makes an error that a route throws to answer with a problem. `status` is from 400 to 499, and
   * the members of `extra` become members of the problem.
   *
   * @example
   * throw plugin.error(422, 'insufficient_funds', 'the account has too little', { balance });
   */
  error(status: number, code: string, message: string, extra?: Readonly<Record<string, unknown>>): Error;
}

export type RouteMethod = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

/**
 * The result becomes the JSON of an answer with status 200. `undefined` becomes `null`, and a typed
 * array an array of numbers. What JSON would lose fails the call: NaN, a BigInt, a Map, a Promise.
 */
export type RouteHandler<Body = unknown> = (request: RouteRequest<Body>) => unknown;

/** `cairn` and `signal` are getters, which `{ ...request }` does not copy. Pass on the request itself. */
export interface RouteRequest<Body = unknown> {
  /** The decoded `:parameters` of the path. */
  readonly params: Readonly<Record<string, string>>;
  /** A parameter that comes several times has the list of its values. */
  readonly query: Readonly<Record<string, string | readonly string[]>>;
  /** Parsed JSON, a `Uint8Array` for other content types, or undefined without a body. */
  readonly body: Body;
  /** The name of the caller, or null without authentication. */
  readonly user: string | null;
  /**
   * A client with the token of the caller, and so with exactly the caller's rights. Use it only until
   * the handler ends. Its `close` does nothing, as other calls share it.
   */
  readonly cairn: CairnClient;
  /** Aborts when the caller has gone or the time for the request is over. */
  readonly signal: AbortSignal;
}

export interface TriggerOptions {
  /** An empty prefix stands for all keys. */
  readonly prefix: string;
  /** Only values that match. One that stops matching gives a change of the type `leave`. */
  readonly filter?: Filter;
  /** The most changes in one list, from 1 to 1,000. The default is 100. */
  readonly maxChanges?: number;
}

/** Gets a list of changes in the order of their revisions. After an error it gets the same list again. */
export type TriggerHandler<Value = unknown> = {
  // The parameters of a method are bivariant, so a handler may declare its changes as `ChangeWithValue`.
  handle(changes: readonly Change<Value>[]): unknown;
}['handle'];

/**
 * The first run of a trigger begins with a `state` for each key that exists. `reset` has an empty
 * key, and says that the state follows again: the history behind the checkpoint is gone, the
 * checkpoint was deleted, or the prefix or the filter has changed.
 */
export interface Change<Value = unknown> extends Omit<FilteredWatchEvent<Value>, 'type' | 'previous'> {
  readonly type: 'put' | 'delete' | 'expire' | 'leave' | 'state' | 'reset';
}

/**
 * A `Change` for the parameter of a handler. After a check of `type`, TypeScript knows that `value` is there.
 *
 * @example
 * plugin.trigger('totals', { prefix: 'order:' }, (changes: readonly ChangeWithValue<Order>[]) => {
 *   for (const change of changes) if (change.type === 'put') plugin.log.info(`total: ${change.value.total}`);
 * });
 */
export type ChangeWithValue<Value = unknown> = Change<Value> &
  (
    | { readonly type: 'put' | 'state'; readonly value: Value }
    | { readonly type: Exclude<Change['type'], 'put' | 'state'> }
  );

/** Each method takes a message, or fields and a message, as those of pino do. */
export type PluginLogger = Readonly<Record<'debug' | 'info' | 'warn' | 'error', LogMethod>>;

export interface LogMethod {
  (message: string): void;
  (fields: object, message?: string): void;
}
