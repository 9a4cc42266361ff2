// The peer of a plugin's route: the same function behind bare `node:http`.
import { total } from '../server/plugins/shop-plugin.ts';
import { serveJson } from './json-server.ts';

serveJson(total);
