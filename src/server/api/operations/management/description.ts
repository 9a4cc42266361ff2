import { writeJson } from '../../http/response/answer.ts';
import { described } from '../openapi-parts.ts';
import type { HttpOperation } from '../operation.ts';

/** Serves the OpenAPI document on both ports. The server passes it in, because it is made from the table. */
export const DESCRIPTION: HttpOperation = {
  label: 'management',
  traffic: 'management',
  routes: [
    {
      method: 'get',
      path: '/openapi.json',
      right: 'anybody',
      operationId: 'openapi',
      summary: 'Get this OpenAPI description',
      responses: { 200: described('this document', { type: 'object' }) },
      ignoresQuery: true,
      handle: (target, _request, _query, { openapi }) => writeJson(target, openapi()),
    },
  ],
};
