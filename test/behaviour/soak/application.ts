// One process of the soak, the long test under faults: an Express application that uses the library, on PostgreSQL or
// on Redis with the dashboard. Like a service, it takes a configuration file as its last argument and its port from the
// environment, so the same code starts, reloads and stops both. The callers reach it through the middleware at
// /limited, which answers with the decision, or call the limiter directly.

import { readFileSync, watchFile } from "node:fs";
import express, { type ErrorRequestHandler } from "express";
import { createLimiter, type PolicyOptions, type Warning } from "tidegate";
import { rateLimit } from "tidegate/express";
import { postgresStore } from "tidegate/postgres";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";

const configFile = process.argv.at(-1)!;
const readConfig = (): { store: string; policies: Record<string, PolicyOptions> } =>
  JSON.parse(readFileSync(configFile, "utf8"));
/** Logs a warning as a line of JSON, because the soak takes any other line for an error. */
const onWarning = (warning: Warning) =>
  console.error(JSON.stringify({ level: "warn", ...warning }));

const { store: url, policies } = readConfig();
const isOnRedis = url.startsWith("redis");
const store = isOnRedis ? redisStore({ url }) : postgresStore({ url });
const limiter = createLimiter({ store, policies, telemetry: { onWarning } });
if (isOnRedis) await joinDashboard(limiter, { name: "soak" });

// A reload by the soak rewrites the file.
watchFile(configFile, { interval: 200, persistent: false }, () => {
  for (const [name, policy] of Object.entries(readConfig().policies)) {
    limiter.setPolicy(name, policy);
  }
});

const app = express().use(express.json());
app.get("/readyz", (_, res) => limiter.ping().then(() => res.end()));
app.post(
  "/limited",
  rateLimit({
    limiter,
    policy: (req) => req.body.policy,
    key: (req) => req.body.key,
    cost: (req) => req.body.cost,
    onDenied: (_, res, decision) => res.json(decision),
  }),
  (req, res) => res.json(req.rateLimit),
);
// Calls any method of the limiter. The body is the list of its arguments.
app.post("/limiter/:method", async (req, res) => {
  res.json(await Reflect.get(limiter, req.params.method)(...req.body));
});

const reportError: ErrorRequestHandler = (error, _req, res, _next) =>
  res.status(500).send(`${error.code}: ${error.message}`);
app.use(reportError);

const server = app.listen(Number(process.env.TIDEGATE_HTTP_PORT), "127.0.0.1");
// The callers close idle connections. If the server did, it could cut off a request.
server.keepAliveTimeout = 0;
// Drain: tell callers to drop their connections, finish their requests, and only then close the limiter.
process.once("SIGTERM", () => {
  server.prependListener("request", (_, res) => res.setHeader("connection", "close"));
  server.close(() => limiter.close());
});
