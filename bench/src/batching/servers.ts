// The servers that ask Redis for each request, and a minimal client for each.

import { once } from "node:events";
import { connect } from "node:net";
import type { RedisServer } from "tidegate-test-support/redis-server";
import { patientOptionsOf } from "../against/checkout.ts";
import { startServiceOf } from "../against/start-service.ts";
import { GrpcClient } from "../grpc/client.ts";
import { CHECK_LIMIT_PATH, encodeCheck, isAllowed } from "../grpc/messages.ts";
import { startContender } from "../process/contender.ts";

const EXPRESS_FILE = new URL("./express.ts", import.meta.url);
const KEYS = Array.from({ length: 1_000 }, (_, index) => `user:${1_000_000 + index}`);

/** Sends a request for the key with this index, and returns whether it was allowed. Throws on an error. */
type Check = (index: number) => Promise<boolean>;

/** The token bucket of each key. */
export interface Bucket {
  readonly capacity: number;
  readonly refill: string;
}

export interface ServerKind {
  readonly name: string;
  start(checkout: string, redis: RedisServer, bucket: Bucket): Promise<Server>;
}

export interface Server {
  readonly pid: number;
  /** Opens a connection for one request at a time. It ends with the server. */
  connect(): Promise<Check>;
  stop(): Promise<void>;
}

export const EXPRESS: ServerKind = {
  name: "Express",
  async start(checkout, redis, bucket) {
    const args = [checkout, String(redis.port), JSON.stringify(bucket)];
    const child = await startContender("Express", EXPRESS_FILE, args);
    const { pid, port } = await child.measure();
    return { pid: pid!, connect: () => connectHttp(port!), stop: child.stop };
  },
};

export const GRPC_FRONTEND: ServerKind = {
  name: "the service over gRPC",
  async start(checkout, redis, bucket) {
    const limits = [{ ...bucket, algorithm: "token-bucket" }];
    const policies = { api: { limits, ...patientOptionsOf(checkout) } };
    const { pid, grpcPort, stop } = await startServiceOf(
      checkout,
      `store: ${redis.url}\npolicies: ${JSON.stringify(policies)}\n`,
    );
    return { pid, connect: () => connectGrpc(grpcPort), stop };
  },
};

async function connectHttp(port: number): Promise<Check> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true }).setEncoding("latin1");
  await once(socket, "connect");
  // A killed server may reset the connection. During a request, once() rejects.
  socket.on("error", () => {});
  return async (index) => {
    socket.write(`GET /${KEYS[index % KEYS.length]} HTTP/1.1\r\nHost: shop.example\r\n\r\n`);
    // These short responses arrive in one piece.
    const [response] = await once(socket, "data");
    if (response.startsWith("HTTP/1.1 204")) return true;
    if (response.startsWith("HTTP/1.1 429")) return false;
    throw new Error(`Express answered with an error: ${response}`);
  };
}

const MESSAGES = KEYS.map((key) => encodeCheck("api", key));

async function connectGrpc(port: number): Promise<Check> {
  const client = new GrpcClient({ port, path: CHECK_LIMIT_PATH });
  return async (index) => isAllowed(await client.call(MESSAGES[index % MESSAGES.length]!));
}
