// Most management calls take a small JSON object, do something that takes a while, and answer with
// JSON. `jsonRoute` does the HTTP for them, and reads the body by the schema that describes it.

import type { Condition } from '../../../../database/commands/condition.ts';
import type { HttpRequest } from '../../../../ports/http.ts';
import { Exchange } from '../../http/exchange.ts';
import { readBody } from '../../http/request/body.ts';
import { writeCondition } from '../../http/request/conditions.ts';
import { JsonMembers, readManagementMembers } from '../../http/request/json-members.ts';
import { decodePercent } from '../../http/request/key.ts';
import type { Query } from '../../http/request/query.ts';
import type { AnswerTarget } from '../../http/response/answer.ts';
import { jsonBody, type ObjectSchema } from '../openapi-parts.ts';
import type { HttpOperation, Route } from '../operation.ts';
import type { CallerFields, ManagementCalls } from './calls.ts';

export type ManagementRoute = Route<ManagementCalls>;

export interface JsonCall {
  readonly exchange: Exchange;
  readonly query: Query;
  /** What `JsonRoute.argument` has returned. */
  readonly argument: string;
  /** The members of the body. A route without a body has none. */
  readonly members: JsonMembers;
  /** The condition of a write whose route declares the `If-*` headers, or null. */
  readonly condition: Condition | null;
}

export interface JsonRoute extends Omit<ManagementRoute, 'handle' | 'requestBody'> {
  /** With `isOptional`, no body and `{}` are both a body without members. */
  readonly body?: { readonly schema: ObjectSchema; readonly maxBytes: number; readonly isOptional?: true };
  /** Reads and checks the request before its body is taken. The default is the path's variable. */
  readonly argument?: (request: HttpRequest, target: AnswerTarget, calls: ManagementCalls) => string;
  /** A string is JSON text already. */
  readonly answer: (call: JsonCall, calls: ManagementCalls) => Promise<object | string>;
}

/** An answer with the status 202: the change is stored, and is not in force everywhere yet. */
export class Accepted {
  readonly body: object;

  constructor(body: object) {
    this.body = body;
  }
}

/** An answer whose `version` is sent as the ETag. */
export class Tagged {
  readonly body: object;
  readonly version: number;

  constructor(body: object, version: number) {
    this.body = body;
    this.version = version;
  }
}

/**
 * These calls lead to the same state when they are repeated, so they need no idempotency record.
 */
export const IDEMPOTENT = { right: 'admin', ignoresIdempotencyKey: true } as const;

const NO_MEMBERS = /^\s*(?:\{\s*\}\s*)?$/;

export function managementOperation(...managementRoutes: ManagementRoute[]): HttpOperation {
  return { label: 'management', traffic: 'management', routes: [], managementRoutes };
}

export function jsonRoute({ body, argument: argumentOf, answer, ...route }: JsonRoute): ManagementRoute {
  return {
    ...route,
    ...(body && { requestBody: { ...jsonBody(body.schema), required: body.isOptional !== true } }),
    handle(target, request, query, calls) {
      const argument = argumentOf?.(request, target, calls) ?? request.getParameter(0) ?? '';
      const condition = route.method === 'get' ? null : writeCondition(target);
      const exchange = new Exchange(target);
      const run = async (members: JsonMembers): Promise<void> => {
        const result = await answer({ exchange, query, argument, members, condition }, calls);
        if (result instanceof Tagged) {
          return exchange.answer(200, `application/json\r\nETag: "${result.version}"`, JSON.stringify(result.body));
        }
        const isAccepted = result instanceof Accepted;
        const text = typeof result === 'string' ? result : JSON.stringify(isAccepted ? result.body : result);
        exchange.answer(isAccepted ? 202 : 200, 'application/json', text);
      };
      if (body === undefined) return exchange.failOn(run(new JsonMembers()));
      readBody(exchange, body.maxBytes, (bytes) => {
        const isEmpty = body.isOptional === true && NO_MEMBERS.test(Buffer.from(bytes).toString());
        const { scanner } = target.context;
        exchange.failOn(run(isEmpty ? new JsonMembers() : readManagementMembers(scanner, bytes, body.schema)));
      });
    },
  };
}

export function decodedName(request: HttpRequest): string {
  return decodePercent(request.getParameter(0) ?? '', 'the name', 'invalid_request');
}

/** The fields that identify the caller in a log line about a change. */
export function callerOf(exchange: Exchange): CallerFields {
  // The data routes read the address only on demand.
  exchange.readAddress();
  const { identity, address, requestId } = exchange;
  return { user: identity?.user ?? null, address, requestId };
}
