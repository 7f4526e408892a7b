// Two service processes that gossip through proxies, so that a test can cut the network between them.

import { startFaultProxy } from "./fault-proxy.ts";
import { freePort } from "./free-port.ts";
import type { Scope } from "./suite-scope.ts";
import { replaceTidegate, startTidegate } from "./tidegate-process.ts";

/** @param yaml the configuration of both nodes, without `coordination` and `peers`. */
export async function startGossipPair(scope: Scope, yaml: string) {
  const sides = [];
  while (sides.length < 2) {
    const port = await freePort();
    const proxy = await startFaultProxy({ target: port });
    scope.onTestFinished(() => proxy.stop());
    sides.push({ port, proxy, address: `127.0.0.1:${proxy.port}` });
  }

  const members = sides.map(({ address }) => address);
  const files = sides.map(({ port, address }) => {
    const peers = { members, port, advertise: address, secret: "the-secret-of-this-test" };
    return `${yaml}\ncoordination: gossip\npeers: ${JSON.stringify(peers)}\n`;
  });
  const nodes = await Promise.all(files.map((file) => startTidegate(file)));
  scope.onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.stop()))));

  const proxies = sides.map(({ proxy }) => proxy);
  return {
    nodes,
    cut: () => Promise.all(proxies.map((proxy) => proxy.turn({ kind: "refuse" }))),
    heal: () => Promise.all(proxies.map((proxy) => proxy.turn({ kind: "pass" }))),
    /** The new process has an empty data directory. */
    async restart(index: number) {
      nodes[index] = await replaceTidegate(nodes[index]!, files[index]!);
    },
  };
}
