// A door: one way in which requests reach the service. It parses a request, asks the table of calls, and writes the
// answer. It never decides anything.

import type { Access } from "../access/access.ts";
import type { CallParts } from "../calls/calls.ts";
import type { Configuration } from "../configuration.ts";
import type { HttpRoutes } from "../net/http/router.ts";
import type { Method } from "../net/http2/method.ts";
import type { Address } from "../net/listen-error.ts";
import type { Listening } from "../net/tcp-server.ts";
import type { KeyForm, ProposedPolicy } from "../node/control/policy-rules.ts";
import type { Readiness } from "../node/readiness.ts";
import type { ServiceNode } from "../node/service-node.ts";
import type { Surroundings } from "../telemetry/surroundings.ts";
import type { Tracing } from "../telemetry/tracing.ts";

/** The file of a door is loaded with every configuration. So `open` imports the rest of the door. */
export interface Door {
  /**
   * @param running the configuration that the service has started with, for settings that need a restart.
   * @throws TidegateError INVALID_OPTION if the door uses the policy, and cannot enforce it.
   */
  validatePolicy?(
    policy: ProposedPolicy,
    configuration: Configuration,
    running: Configuration,
  ): void;
  /** Returns the forms of the keys, if the door builds them itself. */
  keyForms?(configuration: Configuration): KeyForm[];
  /**
   * Resolves to undefined if the configuration leaves the door closed.
   * @throws TidegateError INVALID_OPTION if its address is not available.
   */
  open(context: DoorContext, configuration: Configuration): Promise<OpenDoor | undefined>;
}

export interface OpenDoor {
  /** Set if the door has a port of its own. */
  readonly address?: Address;
  /** Applies a reloaded configuration. Its policies are already in force. */
  reload?(configuration: Configuration): void;
  /**
   * Accepts no new calls, and resolves when those in flight have ended. The last call has a `graceMs` of 0, and closes
   * everything at once.
   */
  drain?(graceMs: number): void | Promise<void>;
}

/** The parts of the service that doors use. */
export interface DoorContext extends CallParts, Listening, Surroundings {
  readonly access: Access;
  readonly node: ServiceNode;
  readonly readiness: Pick<Readiness, "check" | "draining" | "watch">;
  readonly tracing?: Tracing | undefined;
  /** Receives errors that no request caused. */
  readonly unexpected: (error: unknown) => void;
  /** A door without a port adds its routes for the HTTP port here. */
  readonly httpRoutes: HttpRoutes;
  /** Likewise, its services for the gRPC port. */
  readonly grpcServices: GrpcService[];
}

export interface GrpcService {
  /** The full name, such as "tidegate.v1.RateLimiter". */
  readonly name: string;
  /** Path below proto/, for reflection. The file must not import another. */
  readonly protoFile: string;
  /** By name, such as "CheckLimit". */
  readonly methods: Readonly<Record<string, Method>>;
}
