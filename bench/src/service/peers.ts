// Other rate limit services, each started as a process with its defaults and its memory store.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { eventually } from "../../../test/support/eventually.ts";
import { freePort } from "../../../test/support/free-port.ts";
import { encodeFields } from "../grpc/messages.ts";

/** A server that answers a unary gRPC call. */
export interface GrpcPeer {
  readonly port: number;
  /** Path of the call, and its message. */
  readonly path: string;
  readonly message: Buffer;
  stop(): Promise<void>;
}

/** The programs of scripts/shared/peers.mjs: a path, or the reason why it is missing. */
export interface PeerPrograms {
  readonly h2load: PeerProgram;
  readonly redisBenchmark: PeerProgram;
  readonly ghz: PeerProgram;
  readonly throttlecrab: PeerProgram;
  readonly gubernator: PeerProgram;
}

export type PeerProgram =
  | { readonly path: string }
  | { readonly path?: never; readonly problem: string };

/** Returns the installed programs. */
export function readPeerPrograms(): PeerPrograms {
  const missing = { problem: "the benchmark was not started by `npm run bench`" };
  const text = process.env.TIDEGATE_BENCH_PEERS;
  if (text !== undefined) return JSON.parse(text) as PeerPrograms;
  return {
    h2load: missing,
    redisBenchmark: missing,
    ghz: missing,
    throttlecrab: missing,
    gubernator: missing,
  };
}

const KEY = "user:1000000";
const LIMIT = 1_000_000_000;

/** Starts throttlecrab, a service in Rust. */
export async function startThrottlecrab(program: string): Promise<GrpcPeer> {
  const port = await freePort();
  const args = ["--grpc", "--grpc-host", "127.0.0.1", "--grpc-port", String(port)];
  // key, max_burst, count_per_period, period in seconds, quantity
  const message = encodeFields([KEY, LIMIT, LIMIT, 60, 1]);
  return start(spawn(program, args, { stdio: "ignore" }), port, {
    path: "/throttlecrab.RateLimiter/Throttle",
    message,
  });
}

/** Starts gubernator, a service in Go. */
export async function startGubernator(program: string): Promise<GrpcPeer> {
  const port = await freePort();
  const env = {
    ...process.env,
    GUBER_GRPC_ADDRESS: `127.0.0.1:${port}`,
    GUBER_HTTP_ADDRESS: `127.0.0.1:${await freePort()}`,
    GUBER_ADVERTISE_ADDRESS: `127.0.0.1:${port}`,
    GUBER_PEER_DISCOVERY_TYPE: "none",
  };
  // name, unique_key, hits, limit, duration in milliseconds
  const request = encodeFields(["api", KEY, 1, LIMIT, 60_000]);
  return start(spawn(program, { env, stdio: "ignore" }), port, {
    path: "/pb.gubernator.V1/GetRateLimits",
    message: encodeFields([request]),
  });
}

/** Starts throttlecrab with its Redis protocol. */
export async function startThrottlecrabResp(program: string) {
  const port = await freePort();
  const args = ["--redis", "--redis-host", "127.0.0.1", "--redis-port", String(port)];
  return start(spawn(program, args, { stdio: "ignore" }), port, {});
}

async function start<Call>(
  child: ChildProcess,
  port: number,
  call: Call,
): Promise<Call & Pick<GrpcPeer, "port" | "stop">> {
  const kill = () => child.kill("SIGKILL");
  process.on("exit", kill);
  await eventually(async () => {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect").finally(() => socket.destroy());
  });
  return {
    ...{ port, ...call },
    async stop() {
      process.off("exit", kill);
      if (child.exitCode !== null || child.signalCode !== null) return;
      const ended = once(child, "exit");
      kill();
      await ended;
    },
  };
}
