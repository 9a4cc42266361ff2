import { startedWithout } from '../../../base/errors.ts';
import { answerFailure, NO_NAMES } from './binary-request.ts';
import type { Operation } from './operation.ts';

/** Does what `POST /api/v1/etcd/enable` does, for a restore or an import that knows only the client port. */
export const ENABLE_ETCD: Operation<'enableEtcd'> = {
  label: 'enable_etcd',
  traffic: 'other',
  routes: [],
  request: {
    cost: () => 1,
    audited: NO_NAMES,
    isForwarded: false,
    handle(session, { id }) {
      const { etcdKeyspace } = session.host;
      const refusal = session.identity?.clusterRefusal('admin') ?? null;
      if (refusal !== null) throw refusal;
      if (etcdKeyspace === null) throw startedWithout('the etcd keyspace');
      session.began('write', -1);
      void etcdKeyspace
        .enable()
        .then(
          () => session.answer({ id, etcd: {} }),
          (error: unknown) => answerFailure(session, id, error),
        )
        .finally(() => session.ended('write'));
    },
  },
};
