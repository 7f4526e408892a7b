// A proxy that makes Redis seem a millisecond away, in a process of its own. Argument: the port of Redis. A measurement
// returns the port of the proxy.

import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { answerMeasurements } from "../process/answer.ts";

/** No timer is shorter, so the whole delay is on the way to Redis. */
const ROUND_TRIP_MS = 1;

const proxy = createServer({ noDelay: true }, (client) => {
  const redis = connect({ port: Number(process.argv[2]), host: "127.0.0.1", noDelay: true });
  client.on("data", (piece) => setTimeout(() => redis.write(piece), ROUND_TRIP_MS));
  redis.pipe(client);

  client.on("error", () => redis.destroy());
  redis.on("error", () => client.destroy());
}).listen(0, "127.0.0.1");
await once(proxy, "listening");

answerMeasurements(async () => ({ port: (proxy.address() as AddressInfo).port }));
