// The plugin of the row `plugin-route`. Its handlers do next to nothing, so the row shows the cost of a call.
import type { Plugin } from '../../../src/plugins/runtime/types.ts';

interface Order {
  readonly items: readonly { readonly price: number; readonly count: number }[];
}

export function total({ items }: Order): { total: number } {
  return { total: items.reduce((sum, { price, count }) => sum + price * count, 0) };
}

export default function shop(plugin: Plugin): void {
  plugin.route<Order>('POST', '/total', ({ body }) => total(body));
  plugin.route<{ key: string }>('POST', '/read', async ({ body, cairn }) => (await cairn.get(body.key))?.value);
}
