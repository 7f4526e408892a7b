// A service of the gRPC port besides Tidegate's own.

import type { Configuration } from "../configuration.ts";
import type { Method } from "../net/http2/method.ts";
import type { AdminNode } from "../node/admin-node.ts";
import type { LivePolicies } from "../node/control/live-policies.ts";
import type { Logger } from "../telemetry/logger.ts";
import type { RateLimiterServiceOptions } from "./grpc/rate-limiter-service.ts";

export interface GrpcDoor {
  /** Full name of the service, for health checks. */
  readonly service: string;
  /** Path below proto/, for reflection. The file must not import another. */
  readonly protoFile: string;
  readonly methods: readonly [path: string, Method][];
  /** Applies a reloaded configuration. Its policies are already in force. */
  update(configuration: Configuration): void;
  /** Ends streams and timers. Called at least once before the limiter closes. */
  drain?(): void | Promise<void>;
}

export interface GrpcDoorOptions extends RateLimiterServiceOptions {
  readonly configuration: Configuration;
  readonly policies: LivePolicies;
  readonly node: AdminNode;
  readonly logger: Logger;
}
