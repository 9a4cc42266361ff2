import { signal } from '@preact/signals';
import { requestJson } from '../api/request.js';

/** The default client port, until the node has reported its own. */
const port = signal(9090);

requestJson<{ ports: { client?: number } }>('GET', '/api/v1/ports').then(
  ({ ports }) => (port.value = ports.client ?? port.peek()),
  () => {
    // The views say what is wrong.
  },
);

/** Where the TypeScript client finds the node of this page. */
export function clientAddress(): string {
  return `${location.hostname}:${port.value}`;
}
