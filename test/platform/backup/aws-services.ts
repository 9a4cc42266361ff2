import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { CREDENTIALS } from './s3-server.ts';

const METADATA = '/latest/meta-data/iam/security-credentials/';

/** Gives the credentials of `S3Server` as STS, single sign-on, a container's agent and EC2's metadata service do. */
export class AwsServices {
  /** Who has given credentials. The session token of each is its name and its number here. */
  readonly given: string[] = [];
  /** The store does not know so many of the first. */
  revoked = 0;
  lifeMs = 3_600_000;
  isRefusing = false;
  readonly #server = http.createServer((request, response) => {
    void text(request).then((body) => {
      if (!this.isRefusing) return response.end(this.#answer(request, new URLSearchParams(body)));
      const error = '<Error><Code>AccessDenied</Code><Message>not this role</Message></Error>';
      return response.writeHead(403).end(`<ErrorResponse>${error}</ErrorResponse>`);
    });
  });

  static async start(): Promise<AwsServices> {
    const services = new AwsServices();
    await once(services.#server.listen(0, '127.0.0.1'), 'listening');
    return services;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  #answer({ url = '' }: IncomingMessage, form: URLSearchParams): string {
    if (url === '/latest/api/token') return 'token';
    if (url === METADATA) return 'role';
    const action = form.get('Action');
    const name = action ?? (url.startsWith(METADATA) ? 'ec2' : url.startsWith('/federation/') ? 'sso' : 'container');
    const token = `${name}-${this.given.push(name)}`;
    const expiration = new Date(Date.now() + this.lifeMs);
    const accessKeyId = this.given.length > this.revoked ? CREDENTIALS.accessKeyId : 'REVOKED';
    const { secretAccessKey } = CREDENTIALS;
    if (name === 'sso') {
      const roleCredentials = { accessKeyId, secretAccessKey, sessionToken: token, expiration: expiration.getTime() };
      return JSON.stringify({ roleCredentials });
    }
    const common = { AccessKeyId: accessKeyId, SecretAccessKey: secretAccessKey, Expiration: expiration.toISOString() };
    if (action === null) return JSON.stringify({ ...common, Token: token });
    const elements = Object.entries({ ...common, SessionToken: token }).map(
      ([tag, value]) => `<${tag}>${value}</${tag}>`,
    );
    const result = `<${action}Result><Credentials>${elements.join('')}</Credentials></${action}Result>`;
    return `<${action}Response>${result}</${action}Response>`;
  }
}
