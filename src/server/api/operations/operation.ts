// The shape of an operation. `table.ts` lists all of them.

import type { RequestKind } from '../../observability/request-metrics.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import type { Demand } from '../admission.ts';
import type { Body } from '../binary/requests.ts';
import type { Query } from '../http/request/query.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import type { BinaryRequest } from './binary-request.ts';
import type { DataCalls } from './data-calls.ts';
import type { ManagementCalls } from './management/calls.ts';
import type { Parameter, Schema } from './openapi-parts.ts';

/** An operation that has a message in proto/client.proto. */
export interface Operation<B extends Body> extends HttpOperation {
  readonly request: BinaryRequest<B>;
}

export interface HttpOperation extends RequestKind {
  /** The routes that both HTTP ports have. */
  readonly routes: readonly Route<DataCalls>[];
  readonly managementRoutes?: readonly Route<ManagementCalls>[];
}

/**
 * One HTTP call. The members from `operationId` to `responses` are its Operation Object of OpenAPI,
 * and they are enforced: `Routes` refuses other query parameters, and other conditions of a write,
 * because ignoring them would change what the client asked for. A read ignores conditions that it
 * does not know, because caches and SDKs add them.
 */
export interface Route<Calls> extends Demand {
  /** A GET route answers HEAD too. */
  readonly method: 'get' | 'put' | 'post' | 'patch' | 'delete';
  /** `{key}`, `{prefix}`, `{file}` and `{path}` take the rest of a path, other variables one segment. */
  readonly path: string;

  readonly operationId: string;
  /** Tags in addition to the tag of the route's port. */
  readonly tags?: readonly string[];
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly Parameter[];
  /** A route without it ignores a body. */
  readonly requestBody?: Schema;
  readonly responses: Schema;
  /** Describes the variable of the path for all its methods. */
  readonly pathParameter?: Parameter;
  /** Describes HEAD apart from GET. */
  readonly head?: { readonly operationId: string; readonly summary: string; readonly responses: Schema };

  /** Exempt from rate limits: the node must respond even to a client that has exceeded its limit. */
  readonly isUnlimited?: true;
  /** It does not wait while the node reopens, and so must work on a closed node. */
  readonly isNeverHeld?: true;
  /** It changes nothing, although its method is not GET. */
  readonly isRead?: true;
  /** It accepts any query, which has no effect. */
  readonly ignoresQuery?: true;
  /** It accepts any query, and its handler passes the text on. */
  readonly passesQuery?: true;
  /** It accepts an `Idempotency-Key`, which has no effect. */
  readonly ignoresIdempotencyKey?: true;
  /** What makes a retry safe instead, for the error that rejects an `Idempotency-Key`. */
  readonly retryRemedy?: string;
  /** The query parameter that may come several times. */
  readonly repeatable?: string;
  /** The first route of another operation takes the requests whose query `applies`. */
  readonly fallback?: { readonly operation: HttpOperation; readonly applies: (query: string) => boolean };
  /**
   * Runs after the checks, while the context has the headers of the request. An error that it
   * throws becomes the answer, but a handler that has made an `Exchange` must answer errors through
   * that. A route with a body waits for the gate in `readBody`, and the node may reopen before the body is
   * passed on. So read `calls`, the service and the partition count only then.
   */
  readonly handle: (target: AnswerTarget, request: HttpRequest, query: Query, calls: Calls) => void;
}
