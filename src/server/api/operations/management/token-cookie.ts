// An edge has no password hashes, so nobody can log in there. A page could send a token with each
// request, but an EventSource and a download can't. So this call turns a token into the cookie that
// a login would have set.

import { LOGIN_MS } from '../../../../database/access/auth-config.js';
import { cookieScope, tokenCookie, tokenOf } from '../../http/authentication.js';
import { writeAnswer } from '../../http/response/answer.js';
import { described, object, string } from '../openapi-parts.js';
import { requireUser } from './access-changes.js';
import { managementOperation } from './json-route.js';

export const TOKEN_COOKIE = managementOperation({
  method: 'put',
  path: '/api/v1/auth/cookie',
  right: 'user',
  isAboutAccess: true,
  operationId: 'setCookie',
  description: 'Sets the token of this request as the cookie of a login, for at most 12 hours.',
  responses: { 200: described('the cookie is set', object({ user: string })) },
  handle(target, request) {
    // Only a token that has been verified gets into the header.
    const { user } = requireUser(target.identity);
    const { guard } = target.context;
    const cookie = tokenCookie(tokenOf(request, guard), LOGIN_MS / 1000, cookieScope(request, guard));
    const headers = `application/json\r\nCache-Control: no-store\r\nSet-Cookie: ${cookie}`;
    writeAnswer(target, 200, headers, JSON.stringify({ user }));
  },
});
