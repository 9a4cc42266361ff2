import { CairnError } from '../../../base/errors.ts';
import type { AnswerMessage, CallMessage } from '../../../base/plugin-messages.ts';
import type { Logins } from '../../../database/access/logins.ts';
import type { Indexes } from '../../../database/indexes/indexes.ts';
import type { Schemas } from '../../../database/schemas/schemas.ts';
import type { PluginStatus } from '../../../ports/plugins.ts';
import type { Schema } from './openapi-parts.ts';

export type HttpPortName = 'http' | 'management';

export type PortName = HttpPortName | 'client';

export interface OpenPorts {
  readonly clusterId: string;
  /** The ports on which the node listens. A starting node opens one after the other. */
  readonly ports: Readonly<Partial<Record<PortName | 'etcd', number>>>;
}

export type IndexCalls = Pick<Indexes, 'list' | 'get' | 'create' | 'findIdentical' | 'remove'>;

export type LoginCalls = Pick<Logins, 'login' | 'knows'>;

export interface PluginCall extends Omit<CallMessage, 'type' | 'id'> {
  /** The size of the body. */
  readonly bytes: number;
  /** Returns why the caller may no longer make the call, or null. */
  readonly refusal: () => CairnError | null;
}

export type CallDone = (result: AnswerMessage | CairnError) => void;

export interface ServedPlugin {
  /** Returns the error if the plugin can't take a body of this size now, and counts the call as refused. Else null. */
  refusal(bytes: number): CairnError | null;
  /**
   * Returns the id of the call, or throws its refusal. The body is copied at once. `done` is called
   * once and later, unless the call is cancelled.
   */
  call(call: PluginCall, done: CallDone): number;
  cancel(id: number): void;
}

export interface PluginCalls extends Pick<PluginStatus, 'status'> {
  named(name: string): ServedPlugin | undefined;
}

export type SchemaCalls = Pick<Schemas, 'latest' | 'list' | 'set' | 'findIdentical' | 'remove' | 'trial'>;

export interface CatalogCalls {
  readonly schemas: SchemaCalls;
  readonly indexes: IndexCalls;
}

/** The parts of a node that the data routes use, beside the service of their request. */
export interface DataCalls extends CatalogCalls {
  readonly logins: LoginCalls;
  /** Absent or null on a node without plugins. */
  readonly plugins?: PluginCalls | null;
  /** The port that has received the request. */
  readonly portName: HttpPortName;
  /** By default the node reports no ports. */
  readonly openPorts?: OpenPorts;
  /** Returns the document at /openapi.json. */
  readonly openapi: () => Schema;
}
