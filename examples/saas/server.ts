// Starts the small SaaS. Without a Redis, it counts in memory. From the repository's root:
//
//   npm run example -- saas [PORT] [REDIS_URL]

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { redisStore } from "tidegate/redis";
import { type Customer, createSaas } from "./app.ts";

const [port = "3000", redisUrl] = process.argv.slice(2);
const ada: Customer = { id: "ada", token: randomUUID(), plan: "free", credits: 5 };
const { app, lastMonth } = createSaas({
  customers: [ada, { id: "grace", token: randomUUID(), plan: "pro", credits: 50 }],
  sendMail: (customer, text) => console.log(`Mail to ${customer}: ${text}`),
  store: redisUrl ? redisStore({ url: redisUrl, prefix: "saas" }) : undefined,
});
console.log("Requests of last month:", Object.fromEntries(await lastMonth()));

const server = app.listen(Number(port), "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
console.log(`Make 85 requests, spend a credit, and then open ${url}/login/${ada.token}

curl -s "${url}/api/forecast?[1-85]" -H "authorization: Bearer ${ada.token}"
curl -s -X POST ${url}/exports -H "authorization: Bearer ${ada.token}"`);
