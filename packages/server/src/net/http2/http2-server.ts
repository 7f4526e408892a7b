// Listens for gRPC, in clear text or with TLS.

import { startTcpServer, type TcpServer, type TcpServerOptions } from "../tcp-server.ts";
import { Connection, type Shared } from "./connection.ts";

export type RpcServerOptions = Omit<TcpServerOptions, "alpn"> & Shared;

/** Starts the server. Rejects with the system's error if the port is not available. */
export function startRpcServer(options: RpcServerOptions): Promise<TcpServer> {
  return startTcpServer(
    { ...options, alpn: ["h2"] },
    (account) => new Connection(account, options),
  );
}
