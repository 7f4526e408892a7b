// Starts the gateway in front of a stand-in model. From the repository's root:
//
//   node --conditions=@tidegate/source examples/ai-gateway/server.ts [PORT]
//
// For several gateways, give the limiter a redisStore(), or replace it by a client of the service.

import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { createLimiter } from "tidegate";
import { createGateway, policies } from "./gateway.ts";
import { createModelServer } from "./model-server.ts";

async function listen(server: Server, port: number): Promise<string> {
  await once(server.listen(port, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const upstream = await listen(createModelServer(), 0);
const url = await listen(
  createGateway(createLimiter({ policies }), upstream),
  Number(process.argv[2] ?? 3000),
);
const body = {
  model: "small",
  max_tokens: 15_000,
  stream: true,
  messages: [{ role: "user", content: "#words=200 #pace=100" }],
};
console.log(`The gateway listens on ${url}. Run this twice at once; the second call is denied:

curl -iN ${url}/v1/messages -H "x-api-key: key-of-ada" -d '${JSON.stringify(body)}'`);
