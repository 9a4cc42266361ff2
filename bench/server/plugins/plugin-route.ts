import path from 'node:path';
import { root } from '../../runner/child.ts';
import { preload } from '../../runner/data-set.ts';
import { httpLoadTool } from '../../runner/http-load.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { plainFigure } from '../../runner/statistics.ts';
import { comparison, CONNECTIONS, measure, startPeer, startWithPlugin } from './calls.ts';

const ORDER = { items: [1, 2, 3].map((count) => ({ price: 10 * count, count })) };

async function run(bench: Bench): Promise<readonly Figure[]> {
  const module = path.join(root, 'dist/bench/server/plugins/shop-plugin.js');
  const node = await startWithPlugin(bench.folder, `shop=${module}`);
  const peer = await startPeer('dist/bench/peers/route-server.js');
  await preload(node, 1000);
  const [ours, bare, reading] = await measure(bench, [
    { ...node, name: 'a route', url: `${node.url}/total`, body: ORDER },
    { ...peer, name: 'bare node:http', body: ORDER },
    { ...node, name: 'a route that reads', url: `${node.url}/read`, body: { key: 'user:1' } },
  ]);
  await Promise.all([node.child.stop(), peer.child.stop()]);
  const title = `a plugin's route, ${CONNECTIONS} connections (${httpLoadTool()})`;
  return [
    ...comparison('plugin-route', title, null, ours!, bare!),
    plainFigure('plugin-route-read', 'a route that reads one key', '/s', reading!.rates),
  ];
}

export const pluginRoute: Row = { name: 'plugin-route', title: "a plugin's route against bare node:http", run };
