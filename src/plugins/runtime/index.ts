/** The published entry `cairn-kv/plugin`: the types of a plugin, and the errors that it and its clients throw. */
export type {
  Change,
  ChangeWithValue,
  LogMethod,
  Plugin,
  PluginLogger,
  PluginOptions,
  PluginSetup,
  RouteHandler,
  RouteMethod,
  RouteRequest,
  TriggerHandler,
  TriggerOptions,
} from './types.ts';
export { OptionsError } from './options-error.ts';
export {
  AuthError,
  ClientError,
  ConflictError,
  DeadlineError,
  HistoryGoneError,
  InvalidRequestError,
  LockHeldError,
  LockLostError,
  PatchError,
  QueryError,
  SchemaError,
  UnavailableError,
} from '../../client/errors.ts';
