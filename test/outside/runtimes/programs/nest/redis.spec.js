// jsdom lacks TextDecoder and setImmediate, and has a Uint8Array of its own.

const { Redis } = require("ioredis");
const { createLimiter, tokenBucket } = require("tidegate");
const { redisStore } = require("tidegate/redis");

it.each(["ai", "drop-in", "express", "fetch", "gossip", "next"])("loads tidegate/%s", (name) => {
  require(`tidegate/${name}`);
});

it("decides in Redis", async () => {
  const url = process.env.REDIS_URL;
  const client = new Redis(url);
  const send = (command, args) => client.callBuffer(command, args);
  const api = { limits: [tokenBucket({ capacity: 5, refill: "1/h" })], timeout: "1s" };

  const seen = [];
  for (const options of [{ url }, { client }, { send }]) {
    const limiter = createLimiter({ store: redisStore(options), policies: { api } });
    const { source, remaining } = await limiter.check({ policy: "api", key: "jsdom €" });
    seen.push(`${source} ${remaining}`);
    await limiter.close();
  }
  client.disconnect();

  expect(seen).toEqual(["store 4", "store 3", "store 2"]);
}, 60_000);
