import { CairnError } from '../../base/errors.js';
import { LOGIN_MS } from '../../access/auth-config.js';
import type { Logins } from '../../access/logins.js';
import { addressText, networkOf } from '../client-address.js';
import { ROUTE_LOGIN } from '../../observability/metrics.js';
import { writeAnswer } from '../http/response/answer.js';
import { cookieScope, tokenCookie } from '../http/authentication.js';
import { receiveJson } from './batch.js';
import { JsonMembers } from '../http/request/json-members.js';
import type { Route } from '../http/routes.js';

const REQUIRED = ['user', 'password'];
const OPTIONAL = ['cookie'];
/** Strangers send it. */
const MAX_BODY_BYTES = 16 << 10;
const KNOWN: ReadonlySet<string> = new Set([...REQUIRED, ...OPTIONAL]);

/** `{"user", "password"}`. With `"cookie": true` a browser keeps the token, and scripts don't see it. */
export function loginRoute(logins: Pick<Logins, 'login' | 'knows'>): Route {
  return {
    metric: ROUTE_LOGIN,
    right: 'anybody',
    isUnlimited: true,
    takesBody: true,
    handle(target, request) {
      const scope = cookieScope(request, target.context.guard);
      const address = networkOf(addressText(target.response.getRemoteAddress()));
      receiveJson(
        target,
        (exchange, body) => {
          const { scanner } = exchange.context;
          scanner.reset(body, 0, body.length);
          const members = new JsonMembers(scanner, body, KNOWN);
          scanner.finish();
          scanner.release();
          members.check('an object', REQUIRED, OPTIONAL);
          const [user, password] = REQUIRED.map((name) => {
            try {
              return members.text(name);
            } catch {
              // The error would show the password.
              throw new CairnError('invalid_request', `"${name}": expected a string`);
            }
          }) as [string, string];
          const wantsCookie = members.has('cookie') && members.flag('cookie');
          logins.login(user, password, address).then(
            ({ token, expiresAtMs }) => {
              if (exchange.audited !== null) exchange.audited.user = user;
              const expiresAt = new Date(expiresAtMs).toISOString();
              const headers = `application/json${exchange.context.dataHeaders(-1)}\r\nCache-Control: no-store`;
              if (wantsCookie) {
                exchange.answer(
                  200,
                  `${headers}\r\nSet-Cookie: ${tokenCookie(token, LOGIN_MS / 1000, scope)}`,
                  JSON.stringify({ expiresAt }),
                );
              } else exchange.answer(200, headers, JSON.stringify({ token, expiresAt }));
            },
            (error: unknown) => {
              // Not any text: some people type their password in the place of their name.
              if (exchange.audited !== null && logins.knows(user)) exchange.audited.names['triedUser'] = user;
              exchange.fail(error);
            },
          );
        },
        MAX_BODY_BYTES,
      );
    },
  };
}

/** Removes the cookie of a browser. Its token counts until it ends. */
export const LOGOUT: Route = {
  metric: ROUTE_LOGIN,
  right: 'anybody',
  isUnlimited: true,
  handle(target, request) {
    const cookie = tokenCookie('', 0, cookieScope(request, target.context.guard));
    const headers = `application/json${target.context.dataHeaders(-1)}\r\nCache-Control: no-store`;
    writeAnswer(target, 200, `${headers}\r\nSet-Cookie: ${cookie}`, '{"loggedOut":true}');
  },
};
