import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { until } from '../../integration/data-directory.ts';

export interface Delivery {
  readonly url: string;
  readonly headers: Record<string, string>;
  readonly body: string;
  readonly data: { readonly run: number; readonly changes: readonly { readonly type: string; readonly key: string }[] };
}

/** Takes the batches of webhooks. A path that begins with a status, such as /410/a, answers with it. */
export async function startReceiver() {
  const deliveries: Delivery[] = [];
  const server = createServer((request, response) => {
    const { url = '', headers } = request;
    text(request).then(
      (body) => {
        const { data } = JSON.parse(body) as Pick<Delivery, 'data'>;
        deliveries.push({ url, headers: headers as Record<string, string>, body, data });
        response.writeHead(Number(/^\/(\d{3})\b/.exec(url)?.[1] ?? 204)).end();
      },
      () => response.destroy(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Waits for a batch with this key, of which `fits` holds too. */
    async deliveryOf(key: string, fits: (delivery: Delivery) => boolean = () => true): Promise<Delivery> {
      const find = (): Delivery | undefined =>
        deliveries.find((each) => each.data.changes.some((change) => change.key === key) && fits(each));
      await until(`${key} arrives`, async () => find() !== undefined);
      return find()!;
    },
    close(): void {
      server.close();
      server.closeAllConnections();
    },
  };
}
