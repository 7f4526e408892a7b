// The gRPC frontend: the calls as tidegate.v1.RateLimiter.

import type { Frontend } from "../frontend.ts";

export const grpcFrontend: Frontend = {
  schema: {},
  async open(context, { host, ports: { grpc: port }, reusePort }) {
    const { startGrpcServer } = await import("./grpc-server.ts");
    return startGrpcServer(context, { name: "gRPC", setting: "ports.grpc", host, port, reusePort });
  },
};
