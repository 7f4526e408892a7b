// The service: opens the node, and then each frontend. It starts even if the store does not answer yet, and lets calls
// in flight finish before it stops.

import type { Clock } from "tidegate";
import type { AnyStore, Timer } from "tidegate/internal";
import { createQueue, type Logger, systemTimers, type Timers, within } from "tidegate-control/base";
import { Access } from "./access/access.ts";
import { watchCertificates } from "./access/certificates.ts";
import type { Configuration } from "./configuration.ts";
import { createReloads, type Reloaded, type Reloads } from "./configuration-reload.ts";
import type { Frontend, FrontendContext, OpenFrontend } from "./frontends/frontend.ts";
import { createPolicyRules, type FrontendName, NAMED_FRONTENDS } from "./frontends/frontends.ts";
import { ConnectionBudget } from "./net/connection-budget.ts";
import type { Address } from "./net/listen-error.ts";
import { openNode } from "./node/service-node.ts";
import { createFaultLog } from "./telemetry/fault-log.ts";
import { createLogger } from "./telemetry/logger.ts";
import { MetricRegistry } from "./telemetry/metric-registry.ts";

/** A running service. */
export interface Service {
  /** By the name of the frontend: "resp" only if the Redis protocol is on, and "peers" only with gossip. */
  readonly addresses: Readonly<
    Record<"http" | "grpc" | "admin", Address> & Partial<Record<FrontendName | "peers", Address>>
  >;
  /**
   * Resolves to whether the service should receive requests. Waits for the first ping of the store, and with gossip for
   * the counts of the peers. False while it waits for its first limits by xDS, and once it drains.
   */
  ready(): Promise<boolean>;
  /** Pings the store; resolves to whether it answers in time. */
  storeAnswers(): Promise<boolean>;
  /**
   * Applies the policies, forwardAuth and access of another configuration. Other settings need a
   * restart. Problems change nothing: they are logged, and shown on the dashboard.
   */
  reload(loaded: Reloaded): Promise<void>;
  /**
   * Stops the service: readiness becomes false. After `drain.delay`, the ports accept no new connections, and calls in
   * flight have `drain.timeout` to finish. Then everything is closed. Repeated calls return the same promise.
   */
  drain(): Promise<void>;
}

/** Replacements for parts of the service, for tests and for programs that embed it. */
export interface ServicePorts {
  readonly logger?: Logger;
  readonly timers?: Timers;
  /** Replaces the store of the configuration. */
  readonly store?: AnyStore;
  /** The clock of the limiter. */
  readonly clock?: Clock;
  /** The timer of the limiter. */
  readonly timer?: Timer;
}

/**
 * Starts a service.
 * @throws TidegateError INVALID_OPTION if the configuration is wrong or a port is not available.
 * @experimental
 */
export function startService(
  configuration: Configuration,
  ports: ServicePorts = {},
): Promise<Service> {
  return startWithFrontends(configuration, NAMED_FRONTENDS, ports);
}

/** Frontends by name, in the order in which they open. */
export type FrontendList = readonly (readonly [
  string,
  Pick<Frontend<never, Configuration>, "open">,
])[];

export async function startWithFrontends(
  configuration: Configuration,
  frontendList: FrontendList = NAMED_FRONTENDS,
  { servesExamples = false, ...ports }: ServicePorts & { servesExamples?: boolean } = {},
): Promise<Service> {
  const { logger = createLogger(configuration.log.level), timers = systemTimers } = ports;
  const budget = new ConnectionBudget(timers);
  const infrastructure = { logger, timers, budget, metrics: new MetricRegistry() };
  const onlyWatches = frontendList.every(([name]) => name === "admin");
  const nodeAround = { ...ports, ...infrastructure, onlyWatches };
  const frontends = new Map<string, OpenFrontend<Configuration>>();
  /** Closed in reverse order. */
  const closers: (() => unknown)[] = [() => budget.stop()];
  const drainFrontends = (graceMs: number) =>
    Promise.allSettled(Array.from(frontends.values(), (frontend) => frontend.drain?.(graceMs)));
  async function close(): Promise<void> {
    await drainFrontends(0);
    for (const closer of closers.toReversed()) await closer();
  }
  async function open() {
    const tracing = await openTracing(configuration, timers, logger);
    closers.push(() => tracing?.close());
    const node = await openNode(configuration, createPolicyRules(configuration), nodeAround);
    node.servesExamples = servesExamples;
    closers.push(node.close);
    const { limiter, readiness, gossip } = node;
    const { secure, stop } = watchCertificates(configuration, gossip?.transport, infrastructure);
    closers.push(stop);
    const context: FrontendContext = {
      ...infrastructure,
      node,
      limiter,
      readiness,
      secure,
      tracing,
      access: new Access(configuration, limiter, infrastructure),
      unexpected: createFaultLog(logger, timers),
      httpRoutes: {},
      grpcServices: [],
    };
    await openFrontends(frontendList, context, configuration, frontends);
    return context;
  }
  const { node, access } = await open().catch(async (error: unknown) => {
    await close();
    throw error;
  });
  const addresses = addressesOf([...frontends, ["peers", node.gossip]]);
  logger.info({ addresses, policies: Object.keys(configuration.policies) }, "started");
  async function drain(): Promise<void> {
    const { delay: delayMs, timeout: timeoutMs } = configuration.drain;
    logger.info({ delayMs, timeoutMs }, "draining");
    node.readiness.startDraining();
    if (delayMs) await new Promise<void>((resolve) => timers.after(delayMs, resolve));
    const clean = await within(timeoutMs, timers, drainFrontends(timeoutMs));
    if (!clean)
      logger.warn(
        { timeoutMs },
        "calls in flight were cut off, because they did not finish within drain.timeout",
      );
    await close();
    logger.info({ clean }, "stopped");
  }
  const reload = startFrontends(
    createReloads(configuration, frontends, node, infrastructure),
    access,
    frontends,
  );
  let drained: Promise<void> | undefined;
  return {
    addresses,
    ready: node.ready,
    storeAnswers: () => node.storeWatch.check(),
    reload: async (loaded) => (drained ? undefined : reload(loaded)),
    drain: () => (drained ??= drain()),
  };
}

/** Opens the frontends into `frontends`, and joins the other nodes. */
async function openFrontends(
  frontendList: FrontendList,
  context: FrontendContext,
  configuration: Configuration,
  frontends: Map<string, OpenFrontend<Configuration>>,
): Promise<void> {
  const { node } = context;
  const { reusePort } = configuration;
  const open = async (list: FrontendList) => {
    for (const [name, frontend] of list) {
      const opened = await frontend.open(context, configuration);
      if (opened !== undefined) frontends.set(name, opened);
    }
  };
  // A shared port gets requests at once, ready or not. So it opens when the node has the blocks and overrides.
  const shared = frontendList.filter(([name]) => reusePort && name !== "admin");
  const release = node.readiness.hold();
  await open(frontendList.filter((frontend) => !shared.includes(frontend)));
  await node.join((frontends.get("http") ?? frontends.get("admin"))!.address!.port);
  if (reusePort) await node.ready();
  await open(shared);
  release();
}

/**
 * Applies files and amendments one after another: first the policies, and then the callers and frontends that use them.
 */
function startFrontends(
  reloads: Reloads,
  access: Access,
  frontends: ReadonlyMap<string, OpenFrontend<Configuration>>,
): Service["reload"] {
  const queue = createQueue();
  const apply = (applyPolicies: () => Promise<Configuration | undefined>) =>
    queue(async () => {
      const next = await applyPolicies();
      if (next === undefined) return;
      access.update(next);
      for (const frontend of frontends.values()) frontend.reload?.(next);
    });
  for (const frontend of frontends.values())
    frontend.start?.((amendment) => apply(() => reloads.amend(amendment)));
  return (loaded) => apply(() => reloads.reload(loaded));
}

/** Loads OpenTelemetry only if it is used. */
async function openTracing({ tracing }: Configuration, timers: Timers, logger: Logger) {
  const url = tracing?.url;
  if (url === undefined) return undefined;
  return (await import("./telemetry/tracing.ts")).openTracing(url, timers, logger);
}

function addressesOf(listeners: [string, { readonly address?: Address } | undefined][]) {
  const named = listeners.flatMap(([name, listener]) =>
    listener?.address ? [[name, listener.address]] : [],
  );
  return Object.fromEntries(named) as Service["addresses"];
}
