import { httpConformance } from './http-conformance.ts';
import { SERVERS } from './http-servers.ts';

for (const server of SERVERS) httpConformance(server);
