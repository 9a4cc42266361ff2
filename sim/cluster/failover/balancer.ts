import type { Connection, Network } from '../../../src/ports/network.ts';

/** Passes each connection to the next node that accepts it. It has no health checks, which is the client's worst case. */
export async function startBalancer(network: Network, port: number, nodes: readonly string[]): Promise<void> {
  let turn = 0;
  const connect = (triesLeft: number): Promise<Connection> => {
    const connecting = network.connect(nodes[turn++ % nodes.length]!, port);
    return triesLeft > 0 ? connecting.catch(() => connect(triesLeft - 1)) : connecting;
  };
  await network.listen('', port, (client) => {
    client.pause();
    connect(nodes.length).then(
      (node) => {
        pass(client, node);
        pass(node, client);
        client.resume();
      },
      () => client.destroy(),
    );
  });
}

function pass(from: Connection, to: Connection): void {
  from.onData = (chunk) => to.write(chunk);
  from.onEnd = () => to.end();
  from.onClose = () => to.destroy();
}
