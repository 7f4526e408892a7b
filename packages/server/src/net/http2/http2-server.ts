// Listens for gRPC, in clear text or with TLS.

import type { PortSettings } from "../listen-error.ts";
import { startTcpServer, type TcpServer, type TcpServerOptions } from "../tcp-server.ts";
import type { CallDependencies } from "./call.ts";
import { Http2Connection } from "./connection.ts";
import { FilterChoice } from "./filter-choice.ts";

export type Http2ServerOptions = Omit<TcpServerOptions, "alpn"> & CallDependencies;

/** @throws ListenError if the port is not available. */
export function startHttp2Server(
  options: Http2ServerOptions,
  port: PortSettings,
): Promise<TcpServer> {
  const filterChoice = new FilterChoice();
  return startTcpServer(
    { ...options, alpn: ["h2"] },
    port,
    (connection) => new Http2Connection(connection, options, filterChoice),
  );
}
