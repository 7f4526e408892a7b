// The interfaces that are a middleware. Each serves requests in the caller's process, or over sockets in a process of
// its own, of which only the server's time counts.

import { once } from "node:events";
import { Agent, createServer, type Server as HttpServer } from "node:http";
import type { Call, Via } from "../case.ts";
import {
  type Application,
  EXPRESS,
  type Framework,
  HONO,
  handle,
  type Route,
  refunding,
} from "./frameworks.ts";
import { type Caller, callListener, FAILED, hasPassed, sendHttp } from "./http.ts";
import { IN_REDIS, type LimiterVia, MEMORY } from "./limiters.ts";

export interface Host extends Via {
  readonly framework: Framework;
  readonly store: LimiterVia;
  /** Connects to the application's port. Without it, the application runs in the caller's process. */
  connect?(port: number, route: Route): Promise<Call>;
}

/** Below the small limit, because all requests over sockets have the same address. */
const SOCKET_IN_FLIGHT = 4;

export function inProcess(framework: Framework): Host {
  return { name: framework.name, inFlight: 16, timed: "caller", framework, store: MEMORY };
}

export function callInProcess(
  application: Application,
  callers: readonly Caller[],
  { status }: Route,
): Call {
  if (!("fetch" in application)) return callListener(application.listener, callers, status);

  return async (index) => {
    const { address, headers } = callers[index]!;
    const request = new Request("http://shop.example/", { headers });
    const response = await application.fetch(request, { remoteAddr: { hostname: address } });
    await response.arrayBuffer();
    return hasPassed(response.status, status);
  };
}

export async function listen(application: Application, port: number): Promise<void> {
  if ("fetch" in application) throw new Error("a fetch handler needs an adapter to listen");
  const server = createServer(application.listener);
  application.attach?.(server);
  await once(server.listen(port, "127.0.0.1"), "listening");
}

function overSockets(name: string, framework: Framework, connect: NonNullable<Host["connect"]>) {
  const via = { name, inFlight: SOCKET_IN_FLIGHT, timed: "server" } as const;
  return { ...via, framework, store: MEMORY, connect } satisfies Host;
}

async function connectHttp(port: number, route: Route): Promise<Call> {
  const options = { agent: new Agent({ keepAlive: true }) };
  const url = `http://127.0.0.1:${port}/`;
  return async () => hasPassed((await sendHttp(url, options)).status, route.status);
}

export const EXPRESS_SOCKETS = overSockets("Express over sockets", EXPRESS, connectHttp);
export const HONO_SOCKETS = overSockets("Hono over sockets", HONO, connectHttp);

export const EXPRESS_IN_REDIS: Host = {
  ...IN_REDIS,
  name: "Express, Redis' own time",
  framework: { name: EXPRESS.name, create: EXPRESS.create },
  store: IN_REDIS,
};

/** The answer to a message: that of the handler, or Tidegate's denial. */
interface Answer {
  readonly status?: number;
  readonly error?: { readonly status: number };
}

function hasMessagePassed({ status, error }: Answer, route: Route): boolean {
  return hasPassed(error?.status ?? status!, route.status);
}

const ignoreRequests = () => {};

const WS_SERVER: Framework = {
  name: "ws",
  async create(options, route) {
    const { WebSocketServer } = await import("ws");
    const { limitMessages } = await import("tidegate/ws");
    const answer = JSON.stringify({ status: route.status });
    const refund = refunding(route, () => route.status === FAILED);
    const limited = limitMessages(({ socket }) => handle(route, () => socket.send(answer)), {
      ...options,
      ...refund,
    });
    const attach = (server: HttpServer) =>
      new WebSocketServer({ server }).on("connection", limited);
    return { listener: ignoreRequests, attach };
  },
};

export const WS = overSockets("ws, messages", WS_SERVER, async (port, route) => {
  const { WebSocket } = await import("ws");
  const socket = new WebSocket(`ws://127.0.0.1:${port}`);
  await once(socket, "open");

  const waiting: ((answer: Answer) => void)[] = [];
  socket.on("message", (data) => waiting.shift()!(JSON.parse(String(data))));
  return async () => {
    socket.send("Hello");
    return hasMessagePassed(await new Promise((resolve) => waiting.push(resolve)), route);
  };
});

const SOCKET_IO_SERVER: Framework = {
  name: "Socket.IO",
  async create(options, route) {
    const { Server } = await import("socket.io");
    const { limitMessages } = await import("tidegate/socket.io");
    const { status } = route;
    const limited = limitMessages({ ...options, ...refunding(route, () => status === FAILED) });
    const attach = (server: HttpServer) =>
      new Server(server).on("connection", limited).on("connection", (socket) => {
        socket.on("say", (_text, reply) => handle(route, () => reply({ status })));
      });
    return { listener: ignoreRequests, attach };
  },
};

export const SOCKET_IO = overSockets(
  "Socket.IO, messages",
  SOCKET_IO_SERVER,
  async (port, route) => {
    const { io } = await import("socket.io-client");
    const socket = io(`http://127.0.0.1:${port}`, { transports: ["websocket"] });
    return async () => hasMessagePassed(await socket.emitWithAck("say", "Hello"), route);
  },
);
