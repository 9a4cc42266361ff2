// A route that moves money between two keys `account:...`, whose values are whole numbers of cents.
//
//   cairn serve --plugin bank=./bank.mjs

/** @type {import('cairn-kv/plugin').PluginSetup} */
export default function bank(plugin) {
  plugin.route('POST', '/transfer', ({ body, cairn }) => {
    const { from, to, amount } = body ?? {};
    if (!isAccount(from) || !isAccount(to) || from === to)
      throw plugin.error(400, 'invalid_transfer', 'expected two different keys account:... in "from" and "to"');
    if (!Number.isSafeInteger(amount) || amount <= 0)
      throw plugin.error(400, 'invalid_transfer', 'expected a whole number above 0 in "amount"');

    // This client has the rights of the caller. The function runs again if an account changes meanwhile.
    return cairn.transaction(async (tx) => {
      const [source, target] = await tx.getMany([from, to]);
      if (!Number.isSafeInteger(source?.value) || !Number.isSafeInteger(target?.value))
        throw plugin.error(404, 'account_not_found', 'expected a balance in both accounts');
      if (source.value < amount)
        throw plugin.error(422, 'insufficient_funds', `${from} has too little`, { balance: source.value });
      tx.put(from, source.value - amount);
      tx.put(to, target.value + amount);
      return { balance: source.value - amount };
    });
  });
}

function isAccount(key) {
  return typeof key === 'string' && key.startsWith('account:') && key.isWellFormed();
}
