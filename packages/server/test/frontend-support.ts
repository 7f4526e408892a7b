// The HTTP and gRPC servers alone, over a fake limiter that records its calls and returns prepared results.

import type { Decision, Limiter, PolicyDescription } from "tidegate";
import type { Scope } from "tidegate-test-support/suite-scope";
import { systemTimers } from "../../control/src/base/timers.ts";
import type { PolicySet } from "../../control/src/changes/policies/policy-table.ts";
import { Access } from "../src/access/access.ts";
import { PERMISSIONS } from "../src/access/caller.ts";
import type { FrontendContext } from "../src/frontends/frontend.ts";
import { startGrpcServer } from "../src/frontends/grpc/grpc-server.ts";
import { startHttpServer } from "../src/frontends/http/http-server.ts";
import { ConnectionBudget } from "../src/net/connection-budget.ts";
import type { ServiceNode } from "../src/node/service-node.ts";
import { MetricRegistry } from "../src/telemetry/metric-registry.ts";
import { withoutUndefined } from "./frontends/grpc/without-undefined.ts";
import {
  createGrpcClient,
  createHttpClient,
  createLogLines,
  decisionWith,
  type GrpcClient,
  type HttpClient,
} from "./service-support.ts";

/** The methods that frontends call. */
export type Asked =
  | "check"
  | "checkEach"
  | "peek"
  | "usage"
  | "reserve"
  | "settle"
  | "refund"
  | "reset"
  | "unblock"
  | "block"
  | "extend";

/** A limiter that decides nothing. */
export interface FakeLimiter extends Limiter {
  /** All calls in order: the method and its arguments, without undefined ones and their undefined fields. */
  readonly calls: (readonly [Asked, ...unknown[]])[];
  /** Results by method. A method rejects if its result is an error. */
  readonly answers: Map<Asked, unknown>;
}

/** Creates a limiter that allows everything by default. */
export function createFakeLimiter(): FakeLimiter {
  const decision = decisionWith();
  const calls: FakeLimiter["calls"] = [];
  const answers = new Map<Asked, unknown>([
    ["checkEach", [decision, decision]],
    [
      "reserve",
      {
        ...decision,
        id: "r-1",
        requests: [{ key: "a", cost: 5 }],
        ttlMs: 30_000,
        permitTtlMs: 10_000,
      },
    ],
    ["settle", { ...decision, settled: true, pending: false }],
    ["extend", true],
  ]);

  /** Returns a method that records its call, and resolves to its prepared answer. */
  const method = (name: Asked) => {
    return async (...given: unknown[]): Promise<never> => {
      calls.push([name, ...withoutUndefined(given.filter((one) => one !== undefined))]);
      const answer = answers.get(name) ?? decision;
      if (answer instanceof Error) throw answer;
      return answer as never;
    };
  };

  const withoutResult = (name: Asked) => {
    return async (...given: unknown[]): Promise<void> => {
      await method(name)(...given);
    };
  };
  const usage = method("usage");
  const peek = method("peek");
  const { limitName: name, limit, remaining, resetAfterMs } = decision;
  const limits = [{ name, limit, remaining, resetAfterMs }];
  const unused = async (): Promise<never> => {
    throw new Error("no frontend calls it");
  };

  return {
    calls,
    answers,
    check: method("check"),
    checkNow: () => undefined,
    checkEach: method("checkEach"),
    peek: async (...given) => {
      const status = (await peek(...given)) as Decision;
      return { ...status, limits: status.limits ?? limits };
    },
    usage: (given: unknown) =>
      (Array.isArray(given) ? Promise.all(given.map((one) => usage(one))) : usage(given)) as never,
    schedule: unused,
    reserve: method("reserve"),
    settle: method("settle"),
    refund: method("refund"),
    extend: method("extend"),
    unblock: withoutResult("unblock"),
    reset: withoutResult("reset"),
    block: withoutResult("block"),
    addGrant: unused,
    deleteGrant: () => false,
    deletePolicy: unused,
    setOverride: unused,
    describe: (name) => ({ ...DESCRIPTION, name }),
    setPolicy: () => {
      throw new Error("no frontend calls it");
    },
    ping: async () => undefined,
    close: async () => undefined,
  };
}

const DESCRIPTION: PolicyDescription = {
  name: "api",
  limits: [{ name: "api", algorithm: "token-bucket", limit: 100, windowMs: 10_000, soft: false }],
  shadow: false,
};

/** For `access.update`: gives anonymous callers every permission that they can have. */
export const ALL_PERMISSIONS = {
  access: {
    callers: {},
    anonymous: { permissions: PERMISSIONS.filter((permission) => permission !== "admin") },
  },
};

/** Frontends that listen on free ports. */
export interface Frontends {
  readonly access: Access;
  readonly limiter: FakeLimiter;
  readonly metrics: MetricRegistry;
  readonly http: HttpClient;
  /** URL of the HTTP server. */
  readonly url: string;
  readonly grpc: GrpcClient;
  /** Errors that no request caused. */
  readonly unexpected: unknown[];
}

/** Returns the number of timed calls by method. */
export async function countTimed(metrics: MetricRegistry, transport: string) {
  const text = await metrics.write(systemTimers);
  const counts = text.matchAll(
    RegExp(`_count{transport="${transport}",method="(.*)"} (\\d+)`, "g"),
  );
  return Array.from(counts, ([, method, count]) => [method!, Number(count)] as const);
}

/** Creates the parts that frontends need, over a fake limiter. */
export function createFrontendContext(
  context: Scope,
  overrides: Partial<FrontendContext> = {},
  inForce: PolicySet = { policies: {} },
) {
  const limiter = createFakeLimiter();
  const unexpected: unknown[] = [];
  const budget = new ConnectionBudget(overrides.timers ?? systemTimers);
  context.onTestFinished(budget.stop);

  const common = {
    budget,
    timers: systemTimers,
    logger: createLogLines(),
    metrics: new MetricRegistry(),
  };
  const node = {
    control: { policies: { inForce } },
    denialId: () => "urn:tidegate:denial:tgd_1",
  };

  const options: FrontendContext = {
    ...common,
    limiter,
    access: new Access(
      { host: "127.0.0.1", tls: { clientCertificate: "required" } },
      limiter,
      common,
    ),
    node: node as unknown as ServiceNode,
    httpRoutes: {},
    grpcServices: [],
    readiness: {
      draining: false,
      check: () => ({
        ready: true,
        store: "reachable" as const,
        draining: false,
        circuits: [{ node: "", state: "closed" as const, since: "2027-01-31T12:00:00.000Z" }],
      }),
      watch: () => undefined,
    },
    unexpected: (error: unknown) => void unexpected.push(error),
    ...overrides,
  };
  return { options, limiter, unexpected };
}

/** Starts HTTP and gRPC over a fake limiter, and closes them after the test. */
export async function startFrontends(
  ...given: Parameters<typeof createFrontendContext>
): Promise<Frontends> {
  const [context] = given;
  const { options, limiter, unexpected } = createFrontendContext(...given);
  const free = { name: "a test", setting: "port", host: "127.0.0.1", port: 0 };
  const httpServer = await startHttpServer(options, free);
  const grpcServer = await startGrpcServer(options, free);
  const grpc = createGrpcClient(grpcServer.address!.port);
  context.onTestFinished(async () => {
    grpc.close();
    await Promise.all([httpServer.drain!(0), grpcServer.drain!(0)]);
  });

  const { port } = httpServer.address!;
  const url = `http://127.0.0.1:${port}`;
  return {
    access: options.access,
    limiter,
    metrics: options.metrics,
    grpc,
    unexpected,
    url,
    http: createHttpClient(port),
  };
}
