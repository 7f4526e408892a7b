// The gRPC door: the calls as tidegate.v1.RateLimiter.

import type { Door } from "../door.ts";

export const grpcDoor: Door = {
  schema: {},
  async open(context, { host, ports: { grpc: port }, reusePort }) {
    const { startGrpcServer } = await import("./grpc-server.ts");
    return startGrpcServer(context, { name: "gRPC", setting: "ports.grpc", host, port, reusePort });
  },
};
