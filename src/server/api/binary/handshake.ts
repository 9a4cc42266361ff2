// The first request on a connection is a hello. It names the protocol version, the cluster that the
// client expects and its token. The response tells the client the limits of this node.

import type { Identity } from '../../../database/access/identity.ts';
import { CairnError } from '../../../base/errors.ts';
import {
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type Request,
  type ResponseFields,
} from '../../../encoding/codec/client-protocol.ts';
import type { Connection } from '../../../ports/network.ts';
import type { Service } from '../../../database/service/service.ts';
import { FOR_KEYS } from '../admission.ts';
import type { SessionHost } from '../operations/binary-request.ts';

export interface HandshakeHost extends SessionHost {
  readonly service: Service;
}

type Hello = NonNullable<Request['hello']>;

/** Throws `protocol_error` unless the request is a hello in this major version of the protocol. */
export function helloOf({ hello, body }: Request): Hello {
  if (!hello || hello.magic !== PROTOCOL_MAGIC) {
    const found = hello ? `magic 0x${(hello.magic ?? 0).toString(16)}` : (body ?? 'something else');
    throw new CairnError(
      'protocol_error',
      `the client did not begin with Cairn's handshake: expected a hello with magic 0x4e524943, found ${found}`,
    );
  }
  if (hello.versionMajor === PROTOCOL_MAJOR) return hello;
  const problem = `expected protocol version ${PROTOCOL_MAJOR}.x, found ${hello.versionMajor ?? 0}.${hello.versionMinor ?? 0}`;
  const extra = { versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR };
  throw new CairnError('protocol_error', problem, { extra });
}

/** Returns null while authentication is off. Throws `unauthenticated`. */
export function authenticate({ admission, service }: HandshakeHost, stream: Connection, hello: Hello): Identity | null {
  if (!admission.needsUser(FOR_KEYS)) return null;
  try {
    return admission.identifyClient(stream, hello.token ?? '');
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    // The cluster id lets a client find out whose port this is before it sends a token.
    throw new CairnError(error.code, error.message, {
      extra: { ...error.extra, clusterId: service.status().clusterId },
    });
  }
}

/** Throws `protocol_error` if the client expects another cluster. */
export function helloResponse(
  { service, limits, source }: HandshakeHost,
  hello: Hello,
  hasUser: boolean,
): NonNullable<ResponseFields['hello']> {
  const { clusterId, version, partitions, peers } = service.status();
  if (hello.clusterId && hello.clusterId !== clusterId) {
    throw new CairnError(
      'protocol_error',
      `this node belongs to cluster ${clusterId}, but the client expects cluster ${hello.clusterId}`,
    );
  }
  return {
    magic: PROTOCOL_MAGIC,
    versionMajor: PROTOCOL_MAJOR,
    versionMinor: PROTOCOL_MINOR,
    nodeId: service.nodeId,
    clusterId,
    serverVersion: version,
    maxFrameBytes: limits.maxFrameBytes,
    maxInFlight: limits.maxInFlight,
    maxValueBytes: limits.maxValueBytes,
    partitionCount: partitions.length,
    hasUser,
    hasPeers: peers.length > 0,
    ...(source && { store: source.store }),
  };
}
