// A view that a trigger keeps current: `total:NAME` is the sum of the orders of a customer.
// An order is a key `order:ID` with a value such as {"customer": "ann", "cents": 1250}.
//
//   cairn serve --plugin totals=./totals.mjs
//
// A trigger may get a change twice, so it must not simply add. `counted:order:ID` has what the
// totals contain of an order. One transaction replaces that by what the order has now.

// An error of the handler holds up all later changes, so it passes over whatever is no order.
const ORDER_KEY = /^order:[\w-]{1,200}$/;
const CUSTOMER = /^[\w.@-]{1,200}$/;

/** @type {import('cairn-kv/plugin').PluginSetup} */
export default function totals(plugin) {
  const { cairn } = plugin;

  plugin.trigger('orders', { prefix: 'order:' }, async (changes) => {
    for (const { type, key } of changes) {
      if (type === 'reset') await recountAll();
      else if (ORDER_KEY.test(key)) await recount(key);
    }
  });

  // The plugin's own client reads the total, so a caller needs a right only on this route.
  plugin.route('GET', '/customers/:name', async ({ params }) => {
    const total = await cairn.get(`total:${params.name}`);
    return { cents: total?.value ?? 0 };
  });

  /** The state that follows a reset lacks the orders that were deleted meanwhile. This finds them. */
  async function recountAll() {
    for await (const { key } of cairn.range({ prefix: 'counted:' })) await recount(key.slice('counted:'.length));
  }

  function recount(key) {
    return cairn.transaction(async (tx) => {
      const [order, counted] = await tx.getMany([key, `counted:${key}`]);
      if (counted) await add(tx, counted.value.customer, -counted.value.cents);
      const { customer, cents } = order?.value ?? {};
      if (typeof customer === 'string' && CUSTOMER.test(customer) && Number.isSafeInteger(cents)) {
        await add(tx, customer, cents);
        tx.put(`counted:${key}`, { customer, cents });
      } else if (counted) {
        tx.delete(`counted:${key}`);
      }
    });
  }
}

async function add(tx, customer, cents) {
  const sum = ((await tx.get(`total:${customer}`))?.value ?? 0) + cents;
  if (sum === 0) tx.delete(`total:${customer}`);
  else tx.put(`total:${customer}`, sum);
}
