// A shop without a Redis keeps serving its shoppers through a network partition, and curbs a bot.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { tokenBucket } from "tidegate";
import { freePort } from "../demo/failing-redis.ts";
import { countAllowed, describeAllowed, describeTrouble } from "../nodes/outcomes.ts";
import { sendToEach, startNode } from "../nodes/start-node.ts";

const LIMIT = 100;
/** A bot gets some extra requests while the counts travel between the nodes. */
const MAX_FOR_BOT = 150;
/** The nodes notice a change of the network within this time. */
const SETTLE_MS = 3_000;

/** A page needs this many requests, which a browser sends almost at once. */
const PAGE_REQUESTS = 40;
const PAGE_SECONDS = 0.1;

const policy = {
  coordination: "gossip",
  limits: [tokenBucket({ capacity: LIMIT, refill: "10/h" })],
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

await sell("All nodes are connected", { sides: 1 });

const minority = members.slice(0, 2);
const majority = members.slice(2);
await Promise.all(
  nodes.map((node, index) => node.cutOff(index < minority.length ? majority : minority)),
);
await sell("Two nodes are cut off from the other three, so each side allows the limit", {
  sides: 2,
});

await Promise.all(nodes.map((node) => node.cutOff([])));
await sell("The partition has healed", { sides: 1 });
process.exit();

/** Sends the traffic of a bot, of one shopper for each node, and of Ann. Only Ann keeps her key between phases. */
async function sell(phase: string, { sides }: { sides: number }): Promise<void> {
  await sleep(SETTLE_MS);

  const [bot, pages, ann] = await Promise.all([floodAsBot(phase), loadPages(phase), browseAsAnn()]);
  const shoppers = [...pages, ...ann];
  const countsOfAnn = await Promise.all(nodes.map((node) => node.used("ann")));

  console.log(`\n${phase}
  Shoppers:    ${describeAllowed(shoppers)} (expected: all)
  A new bot:   ${describeAllowed(bot)} (expected: ${LIMIT * sides} to ${MAX_FOR_BOT * sides})
  Ann's count: ${countsOfAnn.join(", ")} (she visits all nodes)`);

  // The nodes forget their warnings once asked. Ask in every phase, so that none is blamed on a later one.
  const trouble = await describeTrouble(nodes, [...shoppers, ...bot]);
  const isExpected =
    countAllowed(shoppers) === shoppers.length && countAllowed(bot) <= MAX_FOR_BOT * sides;
  if (!isExpected) console.log(trouble);
}

function floodAsBot(phase: string) {
  return sendToEach(nodes, { keys: [`${phase}:bot`], perSecond: 100, seconds: 2 });
}

/** Each node serves one page to a shopper of its own. */
async function loadPages(phase: string) {
  const pace = { perSecond: PAGE_REQUESTS / PAGE_SECONDS, seconds: PAGE_SECONDS };
  const pages = nodes.map((node, index) => node.send({ keys: [`${phase}:${index}`], ...pace }));
  return (await Promise.all(pages)).flat();
}

/** Ann is a shopper who visits all nodes, and stays far below the limit. She shows how each node counts. */
function browseAsAnn() {
  return sendToEach(nodes, { keys: ["ann"], perSecond: 5, seconds: 1 });
}
