// The methods of the services Lock and Election.

import { campaign, currentLeader, observe, proclaim, resign } from '../../../database/etcd/concurrency/election.ts';
import { lock, unlock } from '../../../database/etcd/concurrency/lock.ts';
import { queueOf } from '../../../database/etcd/concurrency/queue.ts';
import type { LeaderRequest, ResignRequest } from '../../../encoding/codec/etcd-messages.ts';
import type { AuditedCall } from '../admission.ts';
import { keyNames, spanNames } from '../operations/etcd-write.ts';
import { method, type Method } from './method.ts';

export const CONCURRENCY_METHODS: Readonly<Record<string, Method>> = {
  '/v3lockpb.Lock/Lock': method({
    label: 'lock',
    traffic: 'other',
    right: 'keys',
    request: 'LockRequest',
    response: 'LockResponse',
    respondsOnce: true,
    audited: queueNames,
    open: (stream, { waiting }, call) => waiting.open(stream, call, lock),
  }),
  '/v3lockpb.Lock/Unlock': method({
    label: 'unlock',
    traffic: 'write',
    right: 'keys',
    request: 'UnlockRequest',
    response: 'UnlockResponse',
    audited: keyNames,
    call: (request, { etcd }, { identity }) => unlock(request, etcd.kv(identity)),
  }),
  '/v3electionpb.Election/Campaign': method({
    label: 'election_campaign',
    traffic: 'other',
    right: 'keys',
    request: 'CampaignRequest',
    response: 'CampaignResponse',
    respondsOnce: true,
    audited: queueNames,
    open: (stream, { waiting }, call) => waiting.open(stream, call, campaign),
  }),
  '/v3electionpb.Election/Proclaim': method({
    label: 'election_proclaim',
    traffic: 'write',
    right: 'keys',
    request: 'ProclaimRequest',
    response: 'ProclaimResponse',
    audited: leaderNames,
    call: (request, { etcd }, caller) =>
      proclaim(request, etcd.kv(caller.identity, caller), etcd.leases(caller.identity)),
  }),
  '/v3electionpb.Election/Leader': method({
    label: 'election_leader',
    traffic: 'read',
    right: 'keys',
    request: 'LeaderRequest',
    response: 'LeaderResponse',
    audited: queueNames,
    call: (request, { etcd }, { identity }) => currentLeader(request, etcd.kv(identity)),
  }),
  '/v3electionpb.Election/Observe': method({
    label: 'election_observe',
    traffic: 'other',
    right: 'keys',
    request: 'LeaderRequest',
    response: 'LeaderResponse',
    audited: queueNames,
    open: (stream, { waiting }, call) => waiting.open(stream, call, observe),
  }),
  '/v3electionpb.Election/Resign': method({
    label: 'election_resign',
    traffic: 'write',
    right: 'keys',
    request: 'ResignRequest',
    response: 'ResignResponse',
    audited: leaderNames,
    call: (request, { etcd }, { identity }) => resign(request, etcd.kv(identity)),
  }),
};

function queueNames({ name }: LeaderRequest): AuditedCall['names'] {
  return spanNames(queueOf(name));
}

function leaderNames({ leader }: ResignRequest): AuditedCall['names'] | null {
  return leader && keyNames(leader);
}
