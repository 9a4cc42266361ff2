// The peer of a plugin's route: the same function behind bare `node:http`.
import { total } from '../server/plugins/shop-plugin.js';
import { serveJson } from './json-server.js';

serveJson(total);
