// The binary half of the operations on indexes and schemas. Their responses carry the JSON of the HTTP API.

import { CairnError, invalidRequest } from '../../../base/errors.ts';
import type { LogFields } from '../../../base/logger.ts';
import type { CatalogFence } from '../../../database/schemas/catalog-fence.ts';
import { wire } from '../../../encoding/codec/client-protocol.ts';
import type { FieldsOf } from '../binary/requests.ts';
import { throwIf } from '../problem.ts';
import { answerFailure, type BinaryRequest, type Session } from './binary-request.ts';
import type { CatalogCalls } from './data-calls.ts';

export type CatalogAction = 'list' | 'get' | 'set' | 'delete';

const ACTIONS: Readonly<Record<number, CatalogAction | 'epoch'>> = {
  [wire.CatalogAction.CATALOG_LIST]: 'list',
  [wire.CatalogAction.CATALOG_GET]: 'get',
  [wire.CatalogAction.CATALOG_SET]: 'set',
  [wire.CatalogAction.CATALOG_DELETE]: 'delete',
  [wire.CatalogAction.CATALOG_EPOCH]: 'epoch',
};
/** No valid name or prefix is longer. */
const MAX_AUDITED_LENGTH = 1024;

interface CatalogSpec<B extends 'indexes' | 'schemas'> {
  /** The index or the prefix, for the audit log. */
  nameOf(fields: FieldsOf<B>): string;
  /** Resolves with JSON text. The bytes in `fields` are valid only until its first `await`. */
  run(
    action: CatalogAction,
    fields: FieldsOf<B>,
    calls: CatalogCalls,
    identity: Session['identity'],
    fence: CatalogFence | null,
    caller: LogFields,
  ): Promise<string>;
}

export function catalogRequest<B extends 'indexes' | 'schemas'>(spec: CatalogSpec<B>): BinaryRequest<B> {
  return {
    cost: () => 1,
    audited: (fields) => ({
      call: ACTIONS[fields.action ?? 0] ?? 'unknown',
      name: spec.nameOf(fields).slice(0, MAX_AUDITED_LENGTH),
    }),
    isForwarded: false,
    handle(session: Session, { id, idempotencyKey, session: slot }, fields) {
      const { identity, host } = session;
      const action = ACTIONS[fields.action ?? 0];
      if (action === undefined || host.catalog === null) {
        throw new CairnError('not_implemented', 'this node does not support this request about indexes or schemas');
      }
      if (idempotencyKey)
        throw invalidRequest('a request about indexes or schemas does not support an idempotency key');
      // For 'set', `changeOrConfirm` checks the right `admin`.
      throwIf(host.admission.refusal(identity, { right: action === 'delete' ? 'admin' : 'user' }));
      // It counts as a read, because a connection may have far fewer reads in flight, and a list can be large.
      session.began('read', -1);
      const { epoch } = fields;
      const fence = typeof epoch === 'number' ? { epoch, isRepeated: slot?.repeated === true } : null;
      const { catalog } = host;
      void (
        action === 'epoch'
          ? epochText(catalog)
          : spec.run(action, fields, catalog, identity, fence, session.callerOf(id))
      )
        .then(
          (json) => session.answer({ id, query: { json: Buffer.from(json) } }),
          (error: unknown) => answerFailure(session, id, error),
        )
        .finally(() => session.ended('read'));
    },
  };
}

async function epochText({ schemas }: CatalogCalls): Promise<string> {
  return JSON.stringify({ epoch: (await schemas.latest())?.epoch ?? 0 });
}
