import test from 'node:test';
import { httpConformance } from './http-conformance.ts';
import { SERVERS, WITHOUT_UWS } from './http-servers.ts';

for (const server of SERVERS) httpConformance(server);
if (WITHOUT_UWS !== false) test('the HTTP tests on uWebSockets.js', { skip: WITHOUT_UWS });
