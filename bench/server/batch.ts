import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { KEY_COUNT, userKeyOf, VALUE_TEXT } from '../runner/data-set.ts';
import { etcdTxn } from '../runner/etcd-requests.ts';
import { Etcd } from '../runner/etcd.ts';
import { httpLoad, httpLoadTool, PUTS_PER_BATCH } from '../runner/http-load.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure, type Contestant } from '../runner/statistics.ts';

const CONNECTIONS = 8;
/** The distance between consecutive keys, as in bench/wrk/batch.lua. */
const STRIDE = 7919;

function batches(node: CairnNode): Contestant {
  return {
    name: 'Cairn, keys a second in batches',
    run: async (seconds) => PUTS_PER_BATCH * (await httpLoad('BATCH', node.httpUrl, CONNECTIONS, seconds)),
  };
}

async function againstEtcd({ folder, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  const etcd = await Etcd.start(folder, 1);
  const node = await startCairn(folder);
  let puts = 0;
  const nextKey = (): string => userKeyOf((++puts * STRIDE) % KEY_COUNT);
  const requests = etcd.requests(
    () => etcdTxn(Array.from({ length: PUTS_PER_BATCH }, () => [nextKey(), VALUE_TEXT])),
    CONNECTIONS,
  );
  const transactions: Contestant = {
    name: 'etcd, keys a second in transactions',
    run: async (duration) => PUTS_PER_BATCH * (await requests.round(duration)).perSecond,
  };
  const [ours = [], theirs = []] = await interleave(rounds, seconds, [batches(node), transactions], say);
  await Promise.all([node.child.stop(), etcd.stop()]);
  return [
    ratioFigure(
      'batch',
      `HTTP batch of ${PUTS_PER_BATCH} puts, ${CONNECTIONS} connections (${httpLoadTool()})`,
      { reach: 2, aim: 4, better: 'higher' },
      { name: 'Cairn', unit: 'keys/s', rounds: ours },
      { name: `etcd txn of ${PUTS_PER_BATCH} puts`, unit: 'keys/s', rounds: theirs },
    ),
  ];
}

export const batch: Row = { name: 'batch', title: 'batches of puts against transactions of etcd', run: againstEtcd };
