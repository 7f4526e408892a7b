// Loads the services for Envoy, if the configuration has a section for them.

import type { GrpcDoor, GrpcDoorOptions } from "./grpc-door.ts";

export async function openGrpcDoors(options: GrpcDoorOptions): Promise<GrpcDoor[]> {
  if (options.configuration.envoy === undefined) return [];
  const { createRateLimitDoor } = await import("./envoy/rate-limit-service.ts");
  const { QuotaDoor } = await import("./envoy/quota/quota-door.ts");
  return [createRateLimitDoor(options), new QuotaDoor(options)];
}
