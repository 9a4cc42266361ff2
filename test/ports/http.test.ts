import { httpConformance } from './http-conformance.js';
import { SERVERS } from './http-servers.js';

for (const server of SERVERS) httpConformance(server);
