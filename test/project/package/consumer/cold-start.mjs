// Creates a limiter on a Redis client of the application. Prints the library's files and the costly modules of Node
// that this has loaded.

import { registerHooks } from "node:module";

const files = [];
registerHooks({
  load(url, context, next) {
    if (url.includes("/tidegate/dist/")) files.push(url);
    return next(url, context);
  },
});

const { createLimiter, tokenBucket } = await import("tidegate");
const filesInMemory = files.length;
const { redisStore } = await import("tidegate/redis");
createLimiter({
  store: redisStore({ send: async () => null }),
  policies: { api: { limits: [tokenBucket({ capacity: 1, refill: "1/s" })] } },
});

const builtins = ["crypto", "net", "tls"].filter((name) =>
  process.moduleLoadList.includes(`NativeModule ${name}`),
);
console.log(JSON.stringify({ filesInMemory, filesWithRedis: files.length, builtins }));
