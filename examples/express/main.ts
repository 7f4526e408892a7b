// An Express application with several kinds of limits: by client IP address for every path, by account too for /login,
// a queue for /mail, and few concurrent requests for /export.
// Run: npm run example -- express [port]

import type { AddressInfo } from "node:net";
import express from "express";
import { concurrency, createLimiter, fixedWindow, leakyBucket, tokenBucket } from "tidegate";
import { rateLimit } from "tidegate/express";

// Counts in the memory of this process. For several processes use store: redisStore({ url }) from "tidegate/redis".
const limiter = createLimiter({
  policies: {
    api: {
      limits: [
        tokenBucket({ capacity: 10, refill: "2/s", name: "burst" }),
        fixedWindow({ limit: 1_000, window: "1h", name: "hourly" }),
      ],
    },
    // With a Redis that does not respond in time, other requests pass, but logins get a 503.
    login: { limits: [fixedWindow({ limit: 3, window: "1m" })], onStoreFailure: "deny" },
    mail: { limits: [leakyBucket({ rate: "1/s", queue: 2 })] },
    exports: { limits: [concurrency({ limit: 2, ttl: "10s" })] },
  },
});

const app = express();

app.use(
  rateLimit({
    limiter,
    policy: "api",
    cost: (req) => (req.path === "/report" ? 5 : 1),
    skip: (req) => req.path === "/healthz",
  }),
);

app.get("/", (req, res) => {
  res.json({ hello: "world", remaining: req.rateLimit?.remaining });
});

app.get("/report", (_req, res) => {
  res.json({ report: "This report cost five units." });
});

app.get("/healthz", (_req, res) => {
  res.send("ok");
});

app.post(
  "/login",
  express.json(),
  rateLimit({
    limiter,
    policy: "login",
    key: (req) => `account:${String(req.body?.account).slice(0, 100)}`,
  }),
  (req, res) => {
    res.json({ welcome: req.body?.account ?? "stranger" });
  },
);

// Requests wait for their turn. If two are waiting, the third is denied.
app.post("/mail", rateLimit({ limiter, policy: "mail" }), (req, res) => {
  res.json({ sentAfterMs: req.rateLimit?.delayMs });
});

// Holds a permit until the response is complete or the client disconnects.
app.get("/export", rateLimit({ limiter, policy: "exports" }), (_req, res) => {
  let rows = 0;
  const timer = setInterval(() => {
    rows += 1;
    res.write(`row ${rows}\n`);
    if (rows === 15) res.end();
  }, 1_000);
  res.once("close", () => clearInterval(timer));
});

const port = Number(process.argv[2] ?? 3_000);
const server = app.listen(port, "127.0.0.1", (error) => {
  if (error) throw error;

  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  process.stdout.write(
    `Listening. Try, several times in a row:\n` +
      `  curl -i ${url}/\n` +
      `  curl -i ${url}/report\n` +
      `  curl -i -d '{"account":"ada"}' -H 'content-type: application/json' ${url}/login\n` +
      `and several at once:\n` +
      `  curl -i -X POST ${url}/mail & curl -i -X POST ${url}/mail\n` +
      `  curl -iN ${url}/export\n`,
  );
});
