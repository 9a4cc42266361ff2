import { invalidRequest } from '../../../../base/errors.ts';
import { ETCD_KEYS } from '../../../../base/etcd-keys.ts';
import { leaseIdOfName } from '../../../../database/commands/etcd/layout.ts';
import { LEASES_PER_PAGE, MAX_SHOWN_LEASE_KEYS } from '../../../../database/etcd/leases/lease-browser.ts';
import type { LeaseId } from '../../../../encoding/codec/etcd-messages.ts';
import type { Exchange } from '../../http/exchange.ts';
import { throwIf } from '../../problem.ts';
import { array, CURSOR, described, inPath, integer, object, problem, string } from '../openapi-parts.ts';
import { jsonRoute, managementOperation } from './json-route.ts';

const ID_PATTERN = /^[0-9a-fA-F]{1,16}$/;
const ID = { ...string, pattern: ID_PATTERN.source };
const SECONDS = { ...integer, description: "a lease's time to live, in seconds" };
const LEASE = object({ id: ID, grantedTtl: SECONDS, remainingTtl: SECONDS });
const KEY = object({ key: string, keyBase64: string }, []);
const READ = { right: 'keys', method: 'get' } as const;
const PROBLEMS = {
  400: problem('invalid_request: the id or the cursor is invalid, or the keyspace is not enabled'),
  403: problem('forbidden: the user lacks the right to read the whole etcd keyspace (the prefix "{etcd}")'),
  409: problem('read_only: this cluster is a mirror; send the request to its source cluster'),
  503: problem('unavailable: the partition that stores the etcd keyspace has no leader; retry later'),
};

/** Lists the leases of the etcd keyspace, and the keys of a lease. */
export const ETCD_LEASE_LISTS = managementOperation(
  jsonRoute({
    ...READ,
    path: '/api/v1/etcd/leases',
    operationId: 'listEtcdLeases',
    summary: 'List etcd leases',
    parameters: [CURSOR],
    responses: {
      200: described(
        `up to ${LEASES_PER_PAGE} leases, sorted by id`,
        object({ items: array(LEASE), cursor: string }, ['items']),
      ),
      ...PROBLEMS,
    },
    answer({ exchange, query }, { etcdLeases }) {
      requireReader(exchange);
      return etcdLeases.page(parseId('cursor', query.get('cursor') ?? '0'));
    },
  }),
  jsonRoute({
    ...READ,
    path: '/api/v1/etcd/leases/{id}/keys',
    operationId: 'listEtcdLeaseKeys',
    summary: 'List the keys of an etcd lease',
    parameters: [inPath('id', ID)],
    responses: {
      200: described(
        `up to ${MAX_SHOWN_LEASE_KEYS} keys of the lease, and the count of all its keys`,
        object({ items: array(KEY), count: integer }),
      ),
      404: problem('key_not_found: the lease does not exist'),
      413: problem('too_large: the lease has too many keys to list'),
      ...PROBLEMS,
    },
    answer({ exchange, argument }, { etcdLeases }) {
      requireReader(exchange);
      return etcdLeases.keys(parseId('id', argument));
    },
  }),
);

/** An id suffices to renew a lease, so these routes need the same right as the call LeaseLeases. */
function requireReader({ identity }: Exchange): void {
  throwIf(identity?.rangeRefusal('read', ETCD_KEYS) ?? null);
}

function parseId(name: string, text: string): LeaseId {
  if (ID_PATTERN.test(text)) return leaseIdOfName(text);
  throw invalidRequest(`${name}: expected a lease id of up to 16 hexadecimal digits, found ${JSON.stringify(text)}`);
}
