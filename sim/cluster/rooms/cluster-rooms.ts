import { RowHistory } from '../../checkers/queries/row-history.ts';
import { CommittedRows } from '../committed-rows.ts';
import { QueryWorld, type QueryWorldOptions } from '../queries/query-world.ts';
import { Rooms } from './rooms.ts';

const PREFIX = 'chat:';
const BEHIND_ROOMS = 'chat;';

/** The rooms of one cluster. The ranges of other clients begin behind them. Create it before the cluster starts. */
export class ClusterRooms extends Rooms {
  readonly #rows: CommittedRows;

  constructor(options: QueryWorldOptions, longestPauseMs: number, usesIdempotencyKeys: boolean) {
    const { cluster, scheduler, prng } = options;
    const world = new QueryWorld(options);
    const shape = { prefix: PREFIX, longestPauseMs, usesIdempotencyKeys };
    super({ scheduler, prng, reached: cluster.reached, ...shape, ask: (call) => world.ask('a call for a room', call) });
    this.#rows = new CommittedRows(cluster);
    cluster.firstOrdinaryKey = BEHIND_ROOMS;
  }

  /** Call it when all intents are resolved. */
  checkCommitted(): void {
    const history = new RowHistory();
    for (const row of this.#rows.all()) history.add(row);
    this.check(history);
  }
}
