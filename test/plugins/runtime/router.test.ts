import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PluginRouter } from '../../../src/plugins/runtime/router.ts';

const handler = (): null => null;

function routerOf(...routes: readonly string[]): PluginRouter {
  const router = new PluginRouter();
  for (const route of routes) router.add(route.split(' ')[0], route.split(' ')[1], handler);
  return router;
}

test('a parameter is decoded, and an encoded slash stays within it', () => {
  const { params } = routerOf('GET /users/:id/notes/:note').find('GET', '/users/a%2Fb/not%65s/%C3%A4+');
  assert.deepEqual(params, { id: 'a/b', note: 'ä+' });
});

test('a fixed segment wins over a parameter from the left, in whichever order the routes were added', () => {
  const routes = ['GET /:a/:b', 'GET /:a/ready', 'GET /models/:b'];
  for (const router of [routerOf(...routes), routerOf(...routes.toReversed())]) {
    const names = ['/models/ready', '/x/ready', '/x/y'].map((path) => router.find('GET', path).route.name);
    assert.deepEqual(names, ['GET /models/:b', 'GET /:a/ready', 'GET /:a/:b']);
  }
});

test('the root fits with and without a slash, and elsewhere a trailing slash counts', () => {
  const router = routerOf('GET /', 'GET /v2', 'GET /v2/', 'GET /users/:id');
  const names = ['', '/', '/v2', '/v2/'].map((path) => router.find('GET', path).route.name);
  assert.deepEqual(names, ['GET /', 'GET /', 'GET /v2', 'GET /v2/']);
  for (const path of ['/users/', '/users/1/', '/users']) {
    assert.throws(() => router.find('GET', path), { status: 404, code: 'route_not_found' });
  }
});

test('another method gets 405 with the methods of all routes that fit', () => {
  const router = routerOf('DELETE /users/:id', 'GET /users/me', 'PUT /other/me');
  assert.throws(() => router.find('POST', '/users/me'), { status: 405, extra: { allow: 'GET, HEAD, DELETE' } });
  assert.equal(router.find('DELETE', '/users/me').route.name, 'DELETE /users/:id');
});

test('a path that is not UTF-8 gets 400', () => {
  assert.throws(() => routerOf('GET /:id').find('GET', '/%ff'), { status: 400, code: 'invalid_request' });
});

test('a route that is wrong or can never be called is refused, with the cause', () => {
  const refusals: readonly (readonly [string, RegExp])[] = [
    ['get /a', /one of the methods GET, POST, PUT, PATCH, DELETE, found "get"/],
    ['GET transfer', /begins with a slash, found "transfer"/],
    ['GET /a//b', /found "" in \/a\/\/b/],
    ['GET /a/*', /found "\*" in/],
    ['GET /a/{id}', /a :parameter.* found "\{id\}"/],
    ['GET /a?b=1', /found "a\?b=1"/],
    ['GET /../a', /found "\.\."/],
    ['GET /:', /found ":"/],
    ['GET /:id/:id', /:id twice/],
    ['GET /users/:name', /each route once, found GET \/users\/:name after GET \/users\/:id/],
    [`GET /${'a'.repeat(256)}`, /up to 256 characters/],
  ];
  for (const [route, message] of refusals) {
    assert.throws(() => routerOf('GET /users/:id', route), { name: 'TypeError', message }, route);
  }
  assert.throws(() => new PluginRouter().add('GET', '/a', {}), /a function that handles GET \/a, found an object/);
  assert.throws(() => routerOf(...Array.from({ length: 257 }, (_, i) => `GET /${i}`)), /at most 256 routes/);
});
