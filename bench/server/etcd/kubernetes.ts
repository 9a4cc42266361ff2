// Two real apiservers, one on Cairn and one on etcd. The watch cache is off for ConfigMaps, because the cache would
// serve their lists without asking the store.
import assert from 'node:assert/strict';
import { KubeApiserver } from '../../runner/kube-apiserver.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { interleave } from '../../runner/statistics.ts';
import { againstEtcd, forEachNumber, perSecond, startStores } from './stores.ts';

const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';
const OBJECTS = 10_000;
const QUICK_OBJECTS = 200;
const CLIENTS = 16;
/** The default of kubectl. */
const PAGE_OBJECTS = 500;
const BAR: Bar = { reach: 0.9, aim: 1, better: 'higher' };

class ConfigMaps {
  count = 0;
  readonly #server: KubeApiserver;

  constructor(server: KubeApiserver) {
    this.#server = server;
  }

  create(count: number): Promise<void> {
    return forEachNumber(count, CLIENTS, async () => {
      const object = { metadata: { name: `object-${this.count++}` }, data: { text: 'x'.repeat(1000) } };
      const { status, body } = await this.#server.call('POST', CONFIG_MAPS, object);
      assert.equal(status, 201, body);
    });
  }

  async list(): Promise<void> {
    let listed = 0;
    for (let token: string | undefined = ''; token !== undefined;) {
      const url = `${CONFIG_MAPS}?limit=${PAGE_OBJECTS}&continue=${encodeURIComponent(token)}`;
      const { status, body } = await this.#server.call('GET', url);
      assert.equal(status, 200, body);
      const page = JSON.parse(body) as { items: unknown[]; metadata: { continue?: string } };
      listed += page.items.length;
      token = page.metadata.continue;
    }
    assert.equal(listed, this.count);
  }
}

async function compare(nodeCount: 1 | 3, bench: Bench): Promise<Figure[]> {
  const { folder, rounds, seconds, say } = bench;
  const sides: { readonly name: string; readonly objects: ConfigMaps }[] = [];
  for (const { name, endpoints } of await startStores(bench, nodeCount)) {
    const server = await KubeApiserver.start(folder, { endpoints, uncached: ['configmaps'] });
    sides.push({ name, objects: new ConfigMaps(server) });
  }
  const measure = (verb: string, run: (objects: ConfigMaps) => Promise<number>): Promise<number[][]> => {
    const contestants = sides.map(({ name, objects }) => ({ name: `${name} ${verb}, /s`, run: () => run(objects) }));
    return interleave(rounds, seconds, contestants, say);
  };
  // The warm-up and the rounds each create an equal share.
  const share = Math.ceil((bench.keys ?? (bench.quick ? QUICK_OBJECTS : OBJECTS)) / (rounds + 1));
  const created = await measure('create', (objects) => perSecond(share, () => objects.create(share)));
  const listed = await measure('list', (objects) => perSecond(objects.count, () => objects.list()));
  const nodes = nodeCount === 1 ? 'one node' : 'three nodes';
  const objects = `${sides[0]!.objects.count.toLocaleString('en')} ConfigMaps`;
  return [
    againstEtcd(`etcd-${nodeCount}-create`, `${nodes}: creating ${objects}`, BAR, created),
    againstEtcd(`etcd-${nodeCount}-list`, `${nodes}: listing ${objects}`, BAR, listed),
  ];
}

export const kubernetes: readonly Row[] = ([1, 3] as const).map((nodeCount) => ({
  name: `etcd-kubernetes-${nodeCount}`,
  title: `kube-apiserver on ${nodeCount === 1 ? 'one node' : 'three nodes'}, against etcd`,
  run: (bench) => compare(nodeCount, bench),
}));
