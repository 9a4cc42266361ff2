import { LOGIN_MS } from '../../../database/access/auth-config.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { ipAddressText, networkOf } from '../client-address.ts';
import { cookieScope, tokenCookie } from '../http/authentication.ts';
import type { Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import { readMembers, type JsonMembers } from '../http/request/json-members.ts';
import type { Query } from '../http/request/query.ts';
import { writeAnswer, type AnswerTarget } from '../http/response/answer.ts';
import type { DataCalls } from './data-calls.ts';
import { boolean, described, jsonBody, object, problem, string, time } from './openapi-parts.ts';
import type { HttpOperation } from './operation.ts';

const PATH = '/api/v1/auth/login';
/** Anonymous clients send this body, so it is small. */
const MAX_BODY_BYTES = 16 << 10;

const credentials = object(
  {
    user: string,
    password: string,
    cookie: {
      ...boolean,
      examples: [true],
      description: 'for browsers: return the token as an HttpOnly cookie',
    },
  },
  ['user', 'password'],
);

/** Gives a token for a password. `Logins` limits the attempts, so rate limits do not count them. */
export const LOGIN: HttpOperation = {
  label: 'login',
  traffic: 'other',
  routes: [
    {
      method: 'post',
      path: PATH,
      right: 'anybody',
      operationId: 'login',
      summary: 'Log in with a password',
      responses: {
        200: described('a token that is valid for 12 hours', object({ token: string, expiresAt: time }, ['expiresAt'])),
        401: problem('unauthenticated'),
        409: problem('read_only: this node is an edge mirror, which stores no passwords; log in at the source cluster'),
        429: problem('rate_limited: too many wrong passwords; see Retry-After'),
      },
      requestBody: jsonBody(credentials),
      isUnlimited: true,
      handle: handleLogin,
    },
    {
      method: 'delete',
      path: PATH,
      right: 'anybody',
      operationId: 'logout',
      summary: 'Log out of a browser',
      description:
        "Removes a browser's session cookie. The token in the cookie stays valid until it expires or is revoked.",
      responses: { 200: described('the login cookie is removed', object({ loggedOut: { const: true } })) },
      isUnlimited: true,
      handle(target, request) {
        const cookie = tokenCookie('', 0, cookieScope(request, target.context.guard));
        writeAnswer(target, 200, `${headersOf(target)}\r\nSet-Cookie: ${cookie}`, '{"loggedOut":true}');
      },
    },
  ],
};

function handleLogin(target: AnswerTarget, request: HttpRequest, _query: Query, { logins }: DataCalls): void {
  const scope = cookieScope(request, target.context.guard);
  const network = networkOf(target.address || ipAddressText(target.response.getRemoteAddress()));
  const logIn = async (exchange: Exchange, members: JsonMembers): Promise<void> => {
    const [user, password] = [members.text('user'), members.text('password')];
    const wantsCookie = members.has('cookie') && members.flag('cookie');
    const { audited } = exchange;
    const { token, expiresAtMs } = await logins.login(user, password, network, exchange).catch((error: unknown) => {
      // Only a known name is recorded: some people type their password instead of their name.
      if (audited !== null && logins.knows(user)) audited.names['triedUser'] = user;
      throw error;
    });
    if (audited !== null) audited.user = user;
    const expiresAt = new Date(expiresAtMs).toISOString();
    const cookie = wantsCookie ? `\r\nSet-Cookie: ${tokenCookie(token, LOGIN_MS / 1000, scope)}` : '';
    exchange.answer(
      200,
      headersOf(target) + cookie,
      JSON.stringify(wantsCookie ? { expiresAt } : { token, expiresAt }),
    );
  };
  const onBody = (exchange: Exchange, body: Uint8Array): void =>
    exchange.failOn(logIn(exchange, readMembers(target.context.scanner, body, credentials, { hasSecrets: true })));
  receiveJson(target, onBody, MAX_BODY_BYTES);
}

function headersOf({ context }: AnswerTarget): string {
  return `application/json${context.dataHeaders(-1)}`;
}
