// The servers that ask Redis for each request, and a minimal client for each.

import { once } from "node:events";
import { connect } from "node:net";
import type { RedisServer } from "tidegate-test-support/redis-server";
import { patientOptionsOf } from "../against/checkout.ts";
import { startServiceOf } from "../against/start-service.ts";
import { encodeHeaders, Http2Connection } from "../grpc/http2-connection.ts";
import { encodeCheck, framed } from "../grpc/messages.ts";
import { startContender } from "../process/contender.ts";
import type { Send } from "../process/load.ts";

const EXPRESS_FILE = new URL("./express.ts", import.meta.url);
const KEYS = Array.from({ length: 1_000 }, (_, index) => `user:${1_000_000 + index}`);
const LIMITS = [{ algorithm: "token-bucket", capacity: 1_000_000, refill: "10/s" }];

export interface ServerKind {
  readonly name: string;
  start(checkout: string, redis: RedisServer): Promise<Server>;
}

export interface Server {
  readonly pid: number;
  /** Opens a connection for one request at a time. It ends with the server. */
  connect(): Promise<Send>;
  stop(): Promise<void>;
}

export const EXPRESS: ServerKind = {
  name: "Express",
  async start(checkout, redis) {
    const child = await startContender("Express", EXPRESS_FILE, [checkout, String(redis.port)]);
    const { pid, port } = await child.measure();
    return { pid: pid!, connect: () => connectHttp(port!), stop: child.stop };
  },
};

export const GRPC_FRONTEND: ServerKind = {
  name: "the service over gRPC",
  async start(checkout, redis) {
    const policies = { api: { limits: LIMITS, ...patientOptionsOf(checkout) } };
    const { pid, grpcPort, stop } = await startServiceOf(
      checkout,
      `store: ${redis.url}\npolicies: ${JSON.stringify(policies)}\n`,
    );
    return { pid, connect: () => connectGrpc(grpcPort), stop };
  },
};

async function connectHttp(port: number): Promise<Send> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true }).setEncoding("latin1");
  await once(socket, "connect");
  // A killed server may reset the connection. During a request, once() rejects.
  socket.on("error", () => {});
  return async (index) => {
    socket.write(`GET /${KEYS[index % KEYS.length]} HTTP/1.1\r\nHost: shop.example\r\n\r\n`);
    // A response without a body arrives in one piece.
    const [response] = await once(socket, "data");
    if (!response.startsWith("HTTP/1.1 204")) throw new Error(`not allowed: ${response}`);
  };
}

const HEADERS = encodeHeaders("/tidegate.v1.RateLimiter/CheckLimit");
const MESSAGES = KEYS.map((key) => framed(encodeCheck("api", key)));
/** The tag of the first field of a decision, `allowed`. It is left out if false. */
const ALLOWED = 0x08;

async function connectGrpc(port: number): Promise<Send> {
  const connection = await Http2Connection.open(port);
  return async (index) => {
    const decision = await connection.ask(HEADERS, MESSAGES[index % MESSAGES.length]!);
    if (decision[0] !== ALLOWED) throw new Error(`not allowed: ${decision}`);
  };
}
