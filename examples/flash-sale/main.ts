// A shop without a Redis keeps serving its shoppers through a network partition, and curbs a bot.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { tokenBucket } from "tidegate";
import { freePort } from "../demo/failing-redis.ts";
import {
  countAllowed,
  describeAllowed,
  describeTrouble,
  sendToEach,
  startNode,
} from "../nodes/start-node.ts";

const policy = {
  coordination: "gossip",
  limits: [tokenBucket({ capacity: 100, refill: "10/h" })],
} as const;

console.log(
  "Five nodes gossip, and each visitor may send 100 requests. A shopper loads a page of 40 from one node.",
);
console.log("A bot floods all nodes, and gets some extra requests while their counts travel.");
const ports = await Promise.all([1, 2, 3, 4, 5].map(freePort));
const members = ports.map((port) => `127.0.0.1:${port}`);
const secret = randomUUID();
const nodes = await Promise.all(
  ports.map((port) => startNode({ policy, peers: { port, members, secret } })),
);

async function sell(phase: string, { sides } = { sides: 1 }): Promise<void> {
  // The nodes notice a change of the network within this time.
  await sleep(3_000);
  const [bot, ...pages] = await Promise.all([
    sendToEach(nodes, { keys: [`${phase}:bot`], perSecond: 100, seconds: 2 }),
    ...nodes.map((node, index) =>
      node.send({ keys: [`${phase}:${index}`], perSecond: 400, seconds: 0.1 }),
    ),
    sendToEach(nodes, { keys: ["ann"], perSecond: 5, seconds: 1 }),
  ]);
  const shoppers = pages.flat();
  const maxBot = 150 * sides;
  console.log(`\n${phase}
  Shoppers:    ${describeAllowed(shoppers)} (expected: all)
  A new bot:   ${describeAllowed(bot)} (expected: ${100 * sides} to ${maxBot})
  Ann's count: ${(await Promise.all(nodes.map((node) => node.used("ann")))).join(", ")} (she visits all nodes)`);
  const trouble = await describeTrouble(nodes, [...shoppers, ...bot]);
  if (countAllowed(shoppers) < shoppers.length || countAllowed(bot) > maxBot) console.log(trouble);
}

await sell("All nodes are connected");
await Promise.all(
  nodes.map((node, index) => node.cutOff(index < 2 ? members.slice(2) : members.slice(0, 2))),
);
await sell("Two nodes are cut off from the other three, so each side allows the limit", {
  sides: 2,
});
await Promise.all(nodes.map((node) => node.cutOff([])));
await sell("The partition has healed");
process.exit();
