// Listens for gRPC, in clear text or with TLS.

import { startTcpServer, type TcpServer, type TcpServerOptions } from "../tcp-server.ts";
import { Connection } from "./connection.ts";
import { Memory } from "./memory.ts";
import type { Methods } from "./method.ts";

export interface RpcServerOptions extends Omit<TcpServerOptions, "alpn"> {
  readonly methods: Methods;
  /** Receives errors that handlers throw. The caller gets INTERNAL. */
  readonly unexpected: (error: unknown) => void;
}

/** Starts the server. Rejects with the system's error if the port is not available. */
export function startRpcServer(options: RpcServerOptions): Promise<TcpServer> {
  const { methods, timers, unexpected } = options;
  const shared = { methods, timers, unexpected, memory: new Memory() };
  return startTcpServer({ ...options, alpn: ["h2"] }, (socket) => new Connection(socket, shared));
}
