// One server of the adaptive benchmark: the backend, or a proxy to it. A proxy has its limit and the backend's port as
// arguments. A measurement returns the server's own port.

import { once } from "node:events";
import { Agent, createServer, get, type IncomingMessage, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { createLimiter, type Limit } from "tidegate";
import { answerMeasurements } from "../process/answer.ts";
import { MEAN_MS, WORKERS } from "./backend.ts";

const SIGMA = 0.5;

/** Requests wait in one queue for a worker, also if their caller has left. Service times are log-normal. */
function createBackend(): RequestListener {
  const freeAt = Array<number>(WORKERS).fill(0);
  return (_request, response) => {
    const normal =
      Math.sqrt(-2 * Math.log(1 - Math.random())) * Math.cos(2 * Math.PI * Math.random());
    const nowMs = performance.now();
    const worker = freeAt.indexOf(Math.min(...freeAt));
    freeAt[worker] =
      Math.max(freeAt[worker]!, nowMs) + MEAN_MS * Math.exp(SIGMA * normal - SIGMA ** 2 / 2);
    setTimeout(() => response.end("ok"), freeAt[worker] - nowMs);
  };
}

function createProxy(limit: Limit, port: number): RequestListener {
  const limiter = createLimiter({ policies: { api: { limits: [limit] } } });
  const agent = new Agent({ keepAlive: true });
  const forward = async () => {
    const [answer] = await once(get({ host: "127.0.0.1", port, agent }), "response");
    return (answer as IncomingMessage).resume();
  };
  return async ({ url }, response) => {
    const isHigh = url === "/high" && limit.algorithm === "adaptive";
    const request = {
      policy: "api",
      key: "backend",
      priority: isHigh ? "high" : "normal",
    } as const;
    const result = await limiter
      .schedule(request, forward, { retry: false })
      .catch(() => undefined);
    response.writeHead(result === undefined ? 502 : result.allowed ? 200 : 429).end();
  };
}

const [limit, port] = process.argv.slice(2);
const server = createServer(limit ? createProxy(JSON.parse(limit), Number(port)) : createBackend());
server.keepAliveTimeout = 0;
await once(server.listen({ host: "127.0.0.1", port: 0, backlog: 4_096 }), "listening");
answerMeasurements(async () => ({ port: (server.address() as AddressInfo).port }));
