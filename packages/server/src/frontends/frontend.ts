// The interface of a frontend: one way in which requests reach the service, such as HTTP or gRPC. A frontend decodes a
// request, runs a call of calls/calls.ts, and encodes the result. It never decides anything itself.

import type { FieldProblem } from "tidegate/internal/options";
import type { ProposedPolicy } from "tidegate-control";
import type { Entries, SectionOf } from "tidegate-schema";
import type { Access } from "../access/access.ts";
import type { CallParts } from "../calls/calls.ts";
import type { Feature } from "../config/loading.ts";
import type { HttpRoutes } from "../net/http/router.ts";
import type { Method } from "../net/http2/method.ts";
import type { Address } from "../net/listen-error.ts";
import type { ListenSettings } from "../net/listen-settings.ts";
import type { Listening } from "../net/tcp-server.ts";
import type { LimiterSettings } from "../node/policy-settings.ts";
import type { Readiness } from "../node/readiness.ts";
import type { ServiceNode } from "../node/service-node.ts";
import type { Infrastructure } from "../telemetry/infrastructure.ts";
import type { Tracing } from "../telemetry/tracing.ts";
import type { FrontendKeyForm } from "./key-forms.ts";

/** The settings that every frontend gets, besides its own. */
export type CommonSettings = ListenSettings & LimiterSettings;

/**
 * This object is loaded with every configuration, even if the frontend is off. So `open` imports the rest lazily.
 * From `Feature` it has the optional steps of loading a configuration, such as `complete`, `check` and `warn`.
 */
export interface Frontend<
  Schema extends Entries = Record<never, never>,
  Settings = SectionOf<Schema> & CommonSettings,
> extends Feature<Settings> {
  readonly schema: Schema;

  /**
   * Checks a policy of the file, or of a change at run time.
   * @param running the settings at the start. They still hold for options that a reload cannot change, such as ports.
   * @returns a problem for each setting that uses the policy, if the frontend cannot enforce it.
   */
  validatePolicy?(policy: ProposedPolicy, settings: Settings, running: Settings): FieldProblem[];

  /** If the frontend builds keys itself, returns their shapes. They reveal credentials, and useless overrides. */
  keyForms?(settings: Settings): FrontendKeyForm[];

  /** Returns lines by their label, for the banner and `tidegate config check`. Only the banner has the `address`. */
  describe?(settings: Settings, address?: string): Readonly<Record<string, readonly string[]>>;

  /**
   * Resolves to undefined if the settings leave the frontend closed.
   * @throws TidegateError INVALID_OPTION if its address is not available.
   */
  open(context: FrontendContext, settings: Settings): Promise<OpenFrontend<Settings> | undefined>;
}

export interface OpenFrontend<Settings = unknown> {
  /** Set if the frontend has a port of its own. */
  readonly address?: Address;
  /** Runs when all frontends are open. */
  start?(amend: Amend<Settings>): void;
  /** Applies a reloaded configuration. Its policies are already in force. */
  reload?(settings: Settings): void;
  /**
   * Accepts no new requests, and resolves when those in flight have ended. At the end of a shutdown, it runs once more
   * with a `graceMs` of 0, and must then close everything at once.
   */
  drain?(graceMs: number): void | Promise<void>;
}

/**
 * Adds settings to those of the file, as xDS does. The amendment runs now and after each reload, until the next call
 * replaces it. It rejects, and changes nothing, if the result does not fit the running service.
 */
export type Amend<Settings> = (amendment: Amendment<Settings>) => Promise<void>;
export type Amendment<Settings> = (file: Settings) => Partial<Settings>;

/** The parts of the service that frontends use. The inherited ones include `limiter`, `logger`, `metrics`, `timers`. */
export interface FrontendContext extends CallParts, Listening, Infrastructure {
  readonly access: Access;
  readonly node: ServiceNode;
  readonly readiness: Pick<Readiness, "check" | "draining" | "watch">;
  readonly tracing?: Tracing | undefined;
  /** Receives errors that no request caused. */
  readonly unexpected: (error: unknown) => void;
  /** A frontend without a port adds its routes for the HTTP port here. */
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
