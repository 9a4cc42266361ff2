import { writeJson } from '../../http/response/answer.js';
import { described } from '../openapi-parts.js';
import { managementOperation } from './json-route.js';

/** Serves the OpenAPI document. The server passes it in, because it is made from the table. */
export const DESCRIPTION = managementOperation({
  method: 'get',
  path: '/openapi.json',
  right: 'anybody',
  operationId: 'openapi',
  responses: { 200: described('this document', { type: 'object' }) },
  ignoresQuery: true,
  handle: (target, _request, _query, { openapi }) => writeJson(target, openapi),
});
