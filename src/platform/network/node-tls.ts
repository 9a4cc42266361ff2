import { CairnError } from '../../base/errors.ts';
import type { LogFields, Logger } from '../../base/logger.ts';
import type { Clock } from '../../ports/clock.ts';
import { certifiesNode } from '../../ports/network.ts';
import type { NodeGrpcOptions } from '../grpc/node-grpc.ts';
import { Certificates } from './certificates.ts';
import type { NodeNetworkOptions } from './node-network.ts';
import type { NetworkTls } from './secure-sockets.ts';
import type { Expiry } from './certificate-expiry.ts';

/** The members of `Config` that concern TLS. */
export interface NodeTlsOptions {
  readonly nodeId: string;
  readonly tlsCert: string;
  readonly tlsKey: string;
  readonly tlsCa: string;
  readonly tlsServerCert: string;
  readonly tlsServerKey: string;
  readonly etcdClientCa?: string;
  readonly peerTls: 'off' | 'optional' | 'required';
  readonly cluster: readonly unknown[];
  readonly join: readonly unknown[];
  readonly discover?: readonly unknown[];
}

/** Logs a warning, but not each time that the same `subject` comes again. */
export interface RareWarnings {
  warn(subject: string, fields: LogFields, message: string): void;
}

const RENEW_AGAIN_MS = 1000;

/**
 * Chooses the certificate for each port of a node. Nodes identify each other by certificates that contain their node
 * ids, which no public authority signs. So a cluster may have a second certificate for its clients. A single node needs
 * only the certificate for clients, and then rejects all connections to its peer port. The same rules apply at startup
 * and to renewed files.
 */
export class NodeTls {
  /** The HTTP, management, client and etcd ports show these certificates. */
  readonly forClients: Certificates;
  readonly #own: Certificates;
  /** The certificate for clients, with the authority of --etcd-client-ca. */
  readonly #forEtcd: Certificates | null;
  readonly #options: NodeTlsOptions;
  readonly #logger: Logger;
  readonly #clock: Clock;
  #hasOthers: () => boolean;

  /** Throws CairnError 'configuration' if the files don't fit this node. */
  constructor(options: NodeTlsOptions, logger: Logger, clock: Clock) {
    const { tlsCert, tlsKey, tlsCa: caFile, tlsServerCert, tlsServerKey, etcdClientCa = '', cluster, join } = options;
    this.#options = options;
    this.#logger = logger;
    this.#clock = clock;
    this.#hasOthers = () => cluster.length > 1 || join.length > 0 || (options.discover?.length ?? 0) > 1;
    this.#own = new Certificates(
      { certFile: tlsCert, keyFile: tlsKey, caFile },
      { mustFit: (nodes) => this.#mustFit(nodes) },
    );
    const second = { certFile: tlsServerCert, keyFile: tlsServerKey, caFile };
    this.forClients = tlsServerCert === '' ? this.#own : new Certificates(second, { flagStart: 'tls-server' });
    const third = { ...this.forClients.files, caFile: etcdClientCa };
    this.#forEtcd = etcdClientCa === '' ? null : new Certificates(third, { caFlag: 'etcd-client-ca' });
  }

  /**
   * The data directory knows of other nodes also when the options name none. Throws as the
   * constructor does.
   */
  followMembers(hasOthers: () => boolean): void {
    this.#hasOthers = hasOthers;
    this.#mustFit(this.#own.nodes);
  }

  get expiries(): readonly Expiry[] {
    return [this.#own, this.forClients, this.#forEtcd].flatMap((certificates) => certificates?.expiries ?? []);
  }

  /** Nodes show each other their certificates. */
  ofPeerPort(warnings: RareWarnings): Pick<NodeNetworkOptions, 'tls'> {
    const { peerTls } = this.#options;
    if (peerTls === 'off') return {};
    const tls: NetworkTls = {
      credentials: () => this.#own.credentials,
      isMutual: true,
      isOptional: peerTls === 'optional',
      onRefused: (address, reason) =>
        warnings.warn(`tls ${address} ${reason}`, { address, reason }, 'no TLS connection with a peer'),
      isClosed: () => !this.#canHavePeers(this.#own.nodes),
      onTurnedAway: (address) =>
        warnings.warn(
          'alone',
          { address, reason: this.#needs(this.#own.nodes) },
          'another node cannot join this node, because this node lacks the TLS certificates for a cluster',
        ),
    };
    return { tls };
  }

  /** Clients may show a certificate instead of a token. */
  ofClientPort(): Pick<NodeNetworkOptions, 'tls'> {
    const asksForUser = this.#options.tlsCa !== '';
    return { tls: { credentials: () => this.forClients.credentials, isMutual: false, asksForUser } };
  }

  /** Like the client port, but this port alone also trusts the authority of --etcd-client-ca. */
  ofEtcdPort(): Pick<NodeGrpcOptions, 'tls' | 'commonNameCa'> {
    const forEtcd = this.#forEtcd;
    if (forEtcd === null) return this.ofClientPort();
    let merged = forEtcd.credentials;
    // A new object makes the port build a new TLS context.
    const credentials: NetworkTls['credentials'] = () => {
      const { cert, key, ca: clusterCa = '' } = this.forClients.credentials;
      const ca = `${clusterCa}\n${forEtcd.credentials.ca!}`;
      if (cert !== merged.cert || ca !== merged.ca) merged = { cert, key, ca };
      return merged;
    };
    return { tls: { credentials, isMutual: false, asksForUser: true }, commonNameCa: () => forEtcd.credentials.ca };
  }

  /**
   * Takes renewed files from now on. `renewHttps` gives the HTTPS ports the certificate for
   * clients.
   */
  watch(renewHttps: () => Promise<void>): void {
    this.#watch(this.forClients, renewHttps);
    if (this.#own !== this.forClients) this.#watch(this.#own, () => Promise.resolve());
    if (this.#forEtcd !== null) this.#watch(this.#forEtcd, () => Promise.resolve());
  }

  close(): void {
    this.#own.close();
    this.forClients.close();
    this.#forEtcd?.close();
  }

  #watch(certificates: Certificates, use: () => Promise<void>): void {
    const logger = this.#logger;
    const file = certificates.files.certFile;
    const expiry = (): { file: string; expiresAt: string } => ({
      file,
      expiresAt: new Date(certificates.expiries[0].expiresAtMs).toISOString(),
    });
    const renew = (): void => {
      use().then(
        () => logger.info(expiry(), 'a new certificate is in use'),
        (error: unknown) => {
          logger.error({ err: error }, 'an HTTPS port could not be opened with the new certificate; trying again');
          this.#clock.setTimer(RENEW_AGAIN_MS, renew);
        },
      );
    };
    certificates.watch({
      onChanged: renew,
      onProblem: ({ message }) =>
        logger.error({ file, reason: message }, "the certificate has changed and can't be used: the old one stays"),
    });
  }

  #canHavePeers(nodes: readonly string[]): boolean {
    return this.#options.tlsCa !== '' && certifiesNode(nodes, this.#options.nodeId);
  }

  /** `nodes`: whom the certificate of `--tls-cert` names. */
  #mustFit(nodes: readonly string[]): void {
    const { nodeId, peerTls } = this.#options;
    if (peerTls === 'off' || this.#canHavePeers(nodes)) return;
    if (nodes.length > 0 && !certifiesNode(nodes, nodeId)) {
      const found = `found one for ${nodes.join(', ')}; \`cairn cert node ${nodeId}\` creates one`;
      throw new CairnError('configuration', `--tls-cert: expected a certificate for node ${nodeId}, ${found}`);
    }
    if (this.#hasOthers()) throw new CairnError('configuration', this.#needs(nodes));
  }

  /** Describes what a single node lacks to become part of a cluster. */
  #needs(nodes: readonly string[]): string {
    const { nodeId } = this.#options;
    if (certifiesNode(nodes, nodeId))
      return '--tls-cert: a cluster also requires --tls-ca, with which its nodes verify each other';
    return (
      `--tls-cert: in a cluster, expected a certificate for node ${nodeId}, found one that names no node. ` +
      `Create one with \`cairn cert ca\` and \`cairn cert node ${nodeId}\`, ` +
      'and start the node with it as --tls-cert, --tls-key and --tls-ca. ' +
      'Clients still see the other certificate if you give it as --tls-server-cert and --tls-server-key'
    );
  }
}
