// Keeps tests away from Amazon, and from the credentials of the machine that runs them. `npm test` loads this
// before it starts any test, and so do tests of S3 that are run by themselves.
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';

const refuser = http.createServer((_request, response) => response.writeHead(404, { connection: 'close' }).end());
await once(refuser.listen(0, '127.0.0.1').unref(), 'listening');
const url = `http://127.0.0.1:${(refuser.address() as AddressInfo).port}`;

/** Leaves only these variables of AWS, and those that send all other requests to a server that knows nothing. */
export function setAwsVariables(variables: Readonly<Record<string, string>> = {}): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
  const nowhere = {
    // For S3, STS and single sign-on.
    AWS_ENDPOINT_URL: url,
    AWS_EC2_METADATA_DISABLED: 'true',
    // A profile with `credential_source` asks although it is disabled.
    AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
    AWS_CONFIG_FILE: '/nonexistent/config',
    AWS_SHARED_CREDENTIALS_FILE: '/nonexistent/credentials',
  };
  Object.assign(process.env, nowhere, variables);
}

setAwsVariables();
