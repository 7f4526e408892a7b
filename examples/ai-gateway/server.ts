// Starts the gateway; docs/recipes/llm-gateway.md has the steps. From the repository's root:
//
//   npm run example -- ai-gateway [PORT] [FILE]
//
// Without a file, a stand-in model answers. The variables are REDIS_URL and HOST.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { createLimiter, type Limiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { parse } from "yaml";
import { createGateway } from "./gateway.ts";
import { createModelServer } from "./model-server.ts";
import { policies } from "./policies.ts";
import { readSettings, standInSettings } from "./settings.ts";

/** Kubernetes kills a process after 30 s. */
const DRAIN_TIMEOUT_MS = 25_000;
const IDLE_CHECK_MS = 100;
const SETTLEMENT_START_MS = 100;
const CALL_TO_TRY = {
  model: "small",
  max_tokens: 15_000,
  stream: true,
  messages: [{ role: "user", content: "#words=200 #pace=100" }],
};

const [port = "3000", file] = process.argv.slice(2);
const { REDIS_URL, HOST = "127.0.0.1" } = process.env;

try {
  await start();
} catch (error) {
  console.error(`The gateway cannot start:\n${(error as Error).message}`);
  process.exit(1);
}

async function start(): Promise<void> {
  const settings = file
    ? readSettings(parse(readFileSync(file, "utf8")))
    : standInSettings(await listen(createModelServer(), 0, "127.0.0.1"));

  const store = REDIS_URL ? redisStore({ url: REDIS_URL, prefix: "ai-gateway" }) : undefined;
  const limiter = createLimiter({ policies, store });
  await limiter.ping();

  const gateway = createGateway(limiter, settings);
  const url = await listen(gateway, Number(port), HOST);
  for (const signal of ["SIGINT", "SIGTERM"]) {
    process.on(signal, () => {
      // Under npm, one Ctrl-C arrives several times.
      if (gateway.listening) stop(gateway, limiter);
    });
  }

  console.log(`The gateway listens on ${url}.`);
  if (!file) {
    console.log(`Run this twice at once; the second call is denied:

curl -iN ${url}/v1/messages -H "x-api-key: key-of-ada" -d '${JSON.stringify(CALL_TO_TRY)}'`);
  } else if (!store) {
    console.warn("REDIS_URL is not set, so each restart hands out all budgets again.");
  }
}

/** Returns the URL of the server. */
async function listen(server: Server, port: number, host: string): Promise<string> {
  await once(server.listen(port, host), "listening");
  return `http://${host}:${(server.address() as AddressInfo).port}`;
}

/** Lets running calls end, and settles them. */
async function stop(gateway: Server, limiter: Limiter): Promise<void> {
  setInterval(() => gateway.closeIdleConnections(), IDLE_CHECK_MS);
  setTimeout(() => gateway.closeAllConnections(), DRAIN_TIMEOUT_MS);
  await once(gateway.close(), "close");

  // The last response closes one tick after the server. Its settlement starts then, and close() waits for that.
  await sleep(SETTLEMENT_START_MS);
  await limiter.close();
  process.exit(0);
}
